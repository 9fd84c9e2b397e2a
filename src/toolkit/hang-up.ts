import { closeSync } from 'node:fs'
import { isatty } from 'node:tty'
import { Credentials } from '../security/credentials.js'

/** Makes SIGHUP reload every certificate that this process has open. Call it before a server starts, so that an early signal does
 *  not end the process. A server whose terminal was closed gets SIGTERM instead.
 *  @param log gets a sentence about the result. */
export function reloadCertificatesOnHangUp(log: (message: string) => void): void {
  const terminals = [0, 1, 2].filter((descriptor) => isatty(descriptor))
  let isEnding = false
  process.on('SIGHUP', () => {
    if (isEnding) return
    if (!terminals.includes(0) || isatty(0)) {
      log(
        Credentials.refreshAll() ? 'new certificates are in use' : 'no new certificates were found',
      )
      return
    }
    isEnding = true
    // Writing to a closed terminal fails, and Node.js aborts at exit if it cannot restore the mode of one.
    for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)
    process.once('exit', () => {
      for (const descriptor of terminals) closeSync(descriptor)
    })
    process.kill(process.pid, 'SIGTERM')
  })
}
