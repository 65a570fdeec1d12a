/** Cuts a process off at each answer of the database in turn, for work that has no failpoints. */
import { Socket } from 'node:net'
import pg from 'pg'

/**
 * Calls `run` with a pool that dies when its nth answer arrives. The server has then done that statement, which may
 * be a commit. As after a kill, the connections close, and the code hears nothing more, not even an error.
 *
 * @returns false if `run` ended first
 */
export function diesAtAnswer(url: string, nth: number, run: (pool: pg.Pool) => Promise<unknown>) {
  return new Promise<boolean>((resolve, reject) => {
    const sockets: Socket[] = []
    let left = nth
    class Dying extends Socket {
      emit(name, ...rest) {
        if (name === 'data' && --left === 0) {
          for (const each of sockets) each.destroy()
          resolve(true)
        }
        return left > 0 && super.emit(name, ...rest)
      }
    }
    const stream = () => sockets[sockets.push(new Dying()) - 1]
    const pool = new pg.Pool({ connectionString: url, stream })
    run(pool)
      .then(() => ((left = Infinity), pool.end()))
      .then(() => resolve(false), reject)
  })
}
