import type { ReactNode } from 'react'
import './style.css'

export const metadata = { title: 'Summaries' }

export default function Layout({ children }: { children: ReactNode }) {
  return (
    <html lang="en">
      <body>
        <nav>
          <strong>Summaries</strong>
          <a href="/">Pricing</a>
          <a href="/account">Account</a>
          <a href="/billing">Billing</a>
        </nav>
        <main>{children}</main>
      </body>
    </html>
  )
}
