/** Support knows neither the app's code nor the command line, so errors, hooks and commands open on demand. */
import type { ReactNode } from 'react'
import { visibleText } from '../visible-text.ts'
import { plainText } from '../words.ts'

export function ForDeveloper({ children }: { children: ReactNode }): ReactNode {
  return (
    <details className="more">
      <summary>Details for a developer</summary>
      {children}
    </details>
  )
}

/** For a cell of a table. */
export function ErrorDetails({ of: error }: { of: string | null }): ReactNode {
  return (
    error !== null && (
      <details className="more in-cell">
        <summary>Details</summary>
        <span className="wraps">{visibleText(error)}</span>
      </details>
    )
  )
}

/** The original of each text that `plainText` rewords, with the error. It shows nothing if nothing was left out. */
export function Originals(props: {
  of: readonly (string | undefined)[]
  error?: string | null | undefined
}): ReactNode {
  const reworded = props.of.filter((text) => text && plainText(text) !== visibleText(text))
  const texts = [props.error, ...reworded].filter((text) => typeof text === 'string')
  return (
    texts.length > 0 && (
      <ForDeveloper>
        {texts.map((text) => (
          <p key={text}>{visibleText(text)}</p>
        ))}
      </ForDeveloper>
    )
  )
}
