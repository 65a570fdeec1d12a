/** The simulated mail service on a port of its own. */
import type { MailDouble } from './mail-double.ts'
import { serveLocally } from '../../testing/local-server.ts'

/** A listening service. */
export interface ServedMail {
  /** `http://127.0.0.1:12112/emails`: where emails are posted. */
  readonly url: string
  /** Stops listening and ends all connections, those that wait for an answer too. */
  close(): Promise<void>
}

/** Serves on a free port of this machine. */
export async function serveMailDouble(double: MailDouble): Promise<ServedMail> {
  const underWay = new Set<Promise<void>>()
  const server = await serveLocally((request, response) => {
    const handled = double.handle(request, response).finally(() => underWay.delete(handled))
    underWay.add(handled)
  })
  return {
    url: `${server.url}/emails`,
    async close() {
      // what was under way writes its last line before the log may be closed
      await Promise.all([server.close(), ...underWay])
    },
  }
}
