import { notFound } from 'next/navigation'
import { hookledger } from '@/hookledger.config'
import { formatDate } from '@/lib/format'

const labels = {
  grant: 'Added',
  spend: 'Summary',
  unspend: 'Returned',
  revoke: 'Taken back',
  restore: 'Restored',
  expire: 'Expired',
}

export async function Usage({ subject, cursor }: { subject: string; cursor?: string | string[] }) {
  const page = await hookledger.billing
    .history({ subject, limit: 10, cursor: cursor?.toString() })
    .catch((error) => {
      if (error.code === 'HKL_CREDIT_INVALID') notFound()
      throw error
    })
  return (
    <section id="usage">
      <h2>Usage</h2>
      {page.entries.length === 0 && <p>Nothing yet.</p>}
      <table>
        <tbody>
          {page.entries.map(({ at, kind, amount }, index) => (
            <tr key={index}>
              <td>{formatDate(at)}</td>
              <td>{labels[kind]}</td>
              <td>{amount.toLocaleString('en', { signDisplay: 'always' })}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {page.cursor && (
        <p>
          <a href={`/account?cursor=${page.cursor}#usage`}>Earlier</a>
        </p>
      )}
    </section>
  )
}
