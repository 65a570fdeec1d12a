const wordsOf = (text: string): string[] => text.toLowerCase().match(/\p{L}{4,}/gu) ?? []

function countsOf(text: string): Map<string, number> {
  const counts = new Map<string, number>()
  for (const word of wordsOf(text)) counts.set(word, (counts.get(word) ?? 0) + 1)
  return counts
}

/** The text's five most frequent words. */
export const keywordsOf = (text: string): string[] =>
  [...countsOf(text)]
    .sort(([, a], [, b]) => b - a)
    .slice(0, 5)
    .map(([word]) => word)

/** Picks the sentences that use the text's most frequent words, in their original order. */
export function summarize(text: string, length: number): string {
  const counts = countsOf(text)
  return [...new Intl.Segmenter('en', { granularity: 'sentence' }).segment(text)]
    .map(({ segment, index }) => ({
      segment,
      index,
      score: wordsOf(segment).reduce((sum, word) => sum + (counts.get(word) ?? 0), 0),
    }))
    .sort((a, b) => b.score - a.score)
    .slice(0, length)
    .sort((a, b) => a.index - b.index)
    .map(({ segment }) => segment.trim())
    .join(' ')
}
