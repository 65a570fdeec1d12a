/** The simulated mail service on a port of its own. */
import type { MailDouble } from './mail-double.ts'
import { serveLocally, type LocalServer } from '../local-server.ts'

/** A listening service. Its `url` is where emails are posted, such as `http://127.0.0.1:12112/emails`. */
export type ServedMail = Omit<LocalServer, 'port'>

/** Serves on a free port of this machine. `close` also ends the connections that wait for an answer. */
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
