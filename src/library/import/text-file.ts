/** Reads a user's text file as UTF-8, with or without a BOM, and refuses any other encoding. */
import type { Hash } from 'node:crypto'
import { createReadStream } from 'node:fs'

/** In UTF-16 units. */
export const longestLine: number = 4 * 1024 * 1024

/** Its message continues a sentence that names the file. */
export class NotUtf8 extends Error {
  override message =
    'it is not UTF-8; save it as UTF-8, which is "CSV UTF-8" in Excel and "Out-File -Encoding utf8" in PowerShell'
}

/** The text of a whole file. @throws NotUtf8 */
export function utf8Text(bytes: Uint8Array): string {
  return decoder()(bytes, false)
}

/** Streams the file's text with `\n` as the line ending, and adds its bytes to `hash`. @throws NotUtf8 */
export async function* textOf(file: string, hash: Hash): AsyncGenerator<string> {
  const decode = decoder()
  let endedInReturn = false
  for await (const chunk of createReadStream(file) as AsyncIterable<Buffer>) {
    hash.update(chunk)
    const text = decode(chunk, true)
    yield text.slice(endedInReturn && text.startsWith('\n') ? 1 : 0).replace(/\r\n?/g, '\n')
    endedInReturn = text.endsWith('\r')
  }
  decode(new Uint8Array(), false)
}

function decoder(): (bytes: Uint8Array, stream: boolean) => string {
  const utf8 = new TextDecoder('utf-8', { fatal: true })
  return (bytes, stream) => {
    // ASCII text in UTF-16 without a BOM is valid UTF-8, with a zero beside each character.
    if (bytes[0] === 0 || bytes[1] === 0) throw new NotUtf8()
    try {
      return utf8.decode(bytes, { stream })
    } catch {
      throw new NotUtf8()
    }
  }
}
