import { randomBytes } from 'node:crypto'
import { createServer } from 'node:http'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { request as ask } from 'node:https'
import type { ConnectionOptions } from 'node:tls'
import type { AddressInfo } from 'node:net'

/** Where a node shows its console to whoever has a certificate. */
export interface ConsolePlace {
  readonly host: string
  readonly port: number
  readonly tls: ConnectionOptions
}

/** What the console asks for; nothing that changes anything. */
const shown = /^\/(console|clustor\/v1)(\/|$|\?)/

/** A way for the browsers of this machine to a console behind certificates: requests go on with that of the caller. Its address holds a secret, since
 *  other accounts reach the port as well.
 *  @returns the address. It ends with the signal. */
export async function proxyConsole(place: ConsolePlace, signal: AbortSignal): Promise<string> {
  const secret = `/${randomBytes(12).toString('hex')}`
  const server = createServer((incoming, outgoing) => {
    const { url = '', method } = incoming
    const path = url.slice(secret.length)
    if (method === 'GET' && url.startsWith(secret) && shown.test(path)) {
      forward(place, path, incoming, outgoing)
    } else outgoing.writeHead(404).end()
  })
  await listen(server)
  signal.addEventListener('abort', () => {
    server.close()
    server.closeAllConnections()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}${secret}/console`
}

function forward(
  { host, port, tls }: ConsolePlace,
  path: string,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): void {
  const { accept = '*/*', 'accept-encoding': encoding = 'identity' } = incoming.headers
  const headers = { accept, 'accept-encoding': encoding }
  const asked = ask({ ...tls, host, port, path, headers }, (answer) => {
    outgoing.writeHead(answer.statusCode ?? 502, answer.headers)
    answer.pipe(outgoing)
    answer.on('error', () => outgoing.destroy())
  })
  // The browser sees a node that does not answer, and says so.
  asked.on('error', () => outgoing.destroy())
  outgoing.on('close', () => asked.destroy())
  asked.end()
}

const listen = (server: Server): Promise<void> =>
  new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen(0, '127.0.0.1', resolve)
  })
