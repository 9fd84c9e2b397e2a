import { randomBytes } from 'node:crypto'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { request as ask } from 'node:https'
import { pipeline } from 'node:stream/promises'
import type { ConnectionOptions } from 'node:tls'
import type { AddressInfo } from 'node:net'

import { nodeHttp } from '../os/node-http.js'

/** Where a node shows its console to whoever has a certificate. */
export interface ConsolePlace {
  readonly host: string
  readonly port: number
  /** Asked for each request, since a wall outlives certificates. */
  readonly tls: () => Promise<ConnectionOptions>
}

/** What the console asks for, and no more: the certificate may be an admin's. */
const shown =
  /^\/(console(\/[\w.-]+\.js)?|clustor\/v1\/(cluster(\/live|\/past)?|incidents|pages\/\w[\w.%-]*(\/query)?))(\?|$)/
/** A page whose name was pointed at this machine (DNS rebinding) sends that name. */
const ownHost = /^(127\.0\.0\.1|localhost):\d+$/
const passedHeaders = ['accept', 'accept-encoding', 'sec-fetch-site']

/** A way for the browsers of this machine to a console behind certificates: requests go on with that of the caller. Its address holds a secret, since
 *  other accounts reach the port as well.
 *  @returns the address. It ends with the signal. */
export async function proxyConsole(place: ConsolePlace, signal: AbortSignal): Promise<string> {
  const secret = `/${randomBytes(12).toString('hex')}`
  const server = nodeHttp().createServer((incoming, outgoing) => {
    const { url = '', method, headers } = incoming
    const path = url.slice(secret.length)
    const isInvited = ownHost.test(headers.host ?? '') && url.startsWith(secret)
    if (isInvited && method === 'GET' && shown.test(path)) {
      forward(place, path, incoming, outgoing).catch((error: unknown) => {
        refuse(place, error as Error, outgoing)
      })
    } else outgoing.writeHead(404).end()
  })
  await listen(server)
  signal.addEventListener('abort', () => {
    server.close()
    server.closeAllConnections()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}${secret}/console`
}

async function forward(
  { host, port, tls }: ConsolePlace,
  path: string,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Promise<void> {
  const passed = Object.entries(incoming.headers).filter(([name]) => passedHeaders.includes(name))
  const asked = ask({ ...(await tls()), host, port, path, headers: Object.fromEntries(passed) })
  outgoing.on('close', () => asked.destroy())
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    asked.on('response', resolve).on('error', reject).end()
  })
  await pipeline(answer, outgoing.writeHead(answer.statusCode ?? 502, answer.headers))
}

function refuse({ host, port }: ConsolePlace, cause: Error, outgoing: ServerResponse): void {
  // An answer that broke off has taken its connection with it.
  if (outgoing.headersSent) return
  const message = `${host}:${port} is unreachable (${cause.message}): check the node and --identity with clustor status`
  outgoing.writeHead(502, { 'content-type': 'application/json' })
  outgoing.end(JSON.stringify({ error: { code: 'ERR_UNAVAILABLE', message } }))
}

const listen = (server: Server): Promise<void> =>
  new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen(0, '127.0.0.1', resolve)
  })
