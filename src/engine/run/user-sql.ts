/** What the engine must know about a statement of a user function, without parsing it. */

export function withoutLeadingComments(text: string): string {
  return text.slice(startOfStatement(text))
}

/** Keywords, and the functions that ORMs use in reads. Any other name before a parenthesis may write. */
const harmless =
  /\b(?:select|from|join|lateral|on|using|where|and|or|not|in|any|all|exists|as|by|count|sum|min|max|coalesce)\s*\(/gi

/** False only for a plain `select`, which loses nothing in a rollback. One with `for` would lose its locks. */
export function mayWrite(text: string): boolean {
  return (
    !/^select\b/i.test(text) || /[\w"]\s*\(|\b(?:for|into)\b/i.test(text.replace(harmless, ','))
  )
}

/** Statements that could end the engine's transaction, or take away its right to write. */
export const control: RegExp =
  /^(begin|start\s+transaction|commit|end|rollback|abort|savepoint|release|prepare\s+transaction|(?:set|reset)\s+(?:local\s+|session\s+)?(?:transaction|transaction_\w+|session\s+characteristics|synchronous_commit|role|session\s+authorization|authorization))\b/i

/** Where the first word begins: after spaces, semicolons and comments, which nest in PostgreSQL. */
function startOfStatement(text: string): number {
  let at = 0
  for (;;) {
    const from = at
    while (/[\s;]/.test(text.charAt(at))) at++
    if (text.startsWith('--', at)) {
      const end = text.slice(at).search(/[\n\r]/)
      at = end === -1 ? text.length : at + end
    } else if (text.startsWith('/*', at)) at = endOfComment(text, at)
    if (at === from) return at
  }
}

function endOfComment(text: string, start: number): number {
  let depth = 0
  for (let at = start; at < text.length; at++) {
    if (text.startsWith('/*', at)) depth++
    else if (text.startsWith('*/', at)) depth--
    else continue
    at++
    if (depth === 0) return at + 1
  }
  return text.length
}
