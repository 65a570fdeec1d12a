/** Streams CSV as a download. A later failure aborts the response, so a partial file never looks complete. */
import type { CsvSink } from './csv.ts'

/** A client that stops reading must not hold a database connection. */
const stalledMs = 60_000

/** Resolves with the first chunk; a failure before it rejects, and so gets an error status. */
export function csvDownload(
  name: string,
  produce: (write: CsvSink) => Promise<unknown>,
): Promise<Response> {
  let fail: (error: unknown) => void
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>(
    {
      start(controller) {
        fail = (error) => controller.error(error)
      },
    },
    undefined,
    { highWaterMark: 2 },
  )
  const writer = writable.getWriter()
  const response = new Response(readable, {
    headers: {
      'content-type': 'text/csv; charset=utf-8; header=present',
      'content-disposition': `attachment; filename="${name}.csv"`,
    },
  })
  return new Promise((resolve, reject) => {
    produce(async (text) => {
      resolve(response)
      const timer = setTimeout(
        () => fail(new Error('the client stopped reading the export')),
        stalledMs,
      )
      await writer.write(Buffer.from(text)).finally(() => clearTimeout(timer))
    })
      .then(() => writer.close())
      .catch((error: Error) => {
        fail(new Error('the export was interrupted'))
        reject(error)
      })
  })
}
