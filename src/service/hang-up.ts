import { isatty } from 'node:tty'
import { Credentials } from '../security/credentials.js'

/** Makes SIGHUP reload every certificate that this process has open. Call it before a server starts, so that an early signal does
 *  not end the process. A server whose terminal was closed gets SIGTERM instead. */
export function reloadCertificatesOnHangUp(): void {
  const hadTerminal = isatty(0)
  process.on('SIGHUP', () => {
    if (hadTerminal && !isatty(0)) process.kill(process.pid, 'SIGTERM')
    else Credentials.refreshAll()
  })
}
