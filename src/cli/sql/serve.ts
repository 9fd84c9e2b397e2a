/** `clustor sql serve`: Hrana over HTTP on a port, for tools and other languages. */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { isIP } from 'node:net'
import type { AddressInfo } from 'node:net'

import { ClustorError, messageOf } from '../../base/errors.js'
import { nodeHttp } from '../../os/node-http.js'
import { machineAccessOf } from '../../client/client.js'
import { decodeReply } from '../../machine/codec/replies.js'
import { processName } from '../../database/sessions/handle-arguments.js'
import type { SqlPartition } from '../../machine/entries/sql-partition.js'
import { packData } from '../../database/tasks/sql-operation.js'
import {
  HranaServer,
  requestBytesMax,
  requestTooLarge,
  responseOf,
} from '../../database/hrana/hrana-server.js'
import type { HranaResponse } from '../../database/hrana/hrana-server.js'
import { connect } from '../connect.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'

export interface ServeFlags extends ClientFlags {
  readonly listen?: string
  readonly tokenFile?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
}

export const defaultListen = '127.0.0.1:8080'
const tokenLengthMin = 16
/** Transactions and requests that are under way get this long after a signal. */
const drainMs = 2_000

const unauthorized: HranaResponse = {
  status: 401,
  body: JSON.stringify({
    code: 'UNAUTHORIZED',
    message: 'the token is missing or wrong; pass the token of clustor sql serve as authToken',
  }),
}

export async function serve(flags: ServeFlags, context: CommandContext): Promise<void> {
  const { partition, listen = defaultListen } = flags
  const given = await readToken(flags, context)
  const token = given ?? randomBytes(24).toString('base64url')
  const { host, port } = parseListen(listen)
  const server = await serverFor(flags, host)
  await using client = await connect(flags, context)
  const access = machineAccessOf(client, partition)
  await assertUsable(access, context.signal)
  const hrana = new HranaServer(access)
  server.on('request', listenerOf(hrana, token))
  await once(server.listen(port, host.replace(/^\[|\]$/g, '')), 'listening').catch(
    (cause: unknown) => {
      throw invalid(
        `--listen ${listen} cannot be used: ${messageOf(cause)}; choose another address`,
      )
    },
  )
  const origin = `${flags.tlsCert === undefined ? 'http' : 'https'}://${host}:${(server.address() as AddressInfo).port}`
  // A token of the user's is a lasting secret, which must not reach a log.
  const url = given === undefined ? `${origin}?authToken=${token}` : origin
  if (flags.json) context.output.json({ partition, url })
  else {
    context.output.line(url)
    context.output.note(`Serving ${partition}. Press Ctrl-C to stop.`)
  }
  await context.stopped()
  const endMs = performance.now() + drainMs
  // The next statement of a transaction may come on a new connection.
  await hrana.drain(drainMs)
  const late = setTimeout(
    () => server.closeAllConnections(),
    Math.max(0, endMs - performance.now()),
  )
  await once(server.close(), 'close')
  clearTimeout(late)
  await hrana.closeStreams()
}

/** An empty query shows at once whether this is a database, and whether the identity may use it. */
async function assertUsable(access: SqlPartition, signal: AbortSignal): Promise<void> {
  const data = packData({ steps: [], mode: 'autocommit' })
  try {
    decodeReply((await access.statements({ step: 'query', data }, { signal })).bytes, 'SQL')
  } catch (cause) {
    if (!(cause instanceof ClustorError) || cause.code !== 'ERR_MACHINE_MISMATCH') throw cause
    const message = `partition ${access.partition} is not a database; make one with clustor sql create NAME, and serve that`
    throw new ClustorError(cause.code, message, { cause })
  }
}

function listenerOf(
  hrana: HranaServer,
  token: string,
): (request: IncomingMessage, response: ServerResponse) => void {
  const digestOf = (text: string): Buffer => createHash('sha256').update(text).digest()
  const expected = digestOf(`Bearer ${token}`)
  const server = `clustor sql serve (${processName()})`
  const answer = async (request: IncomingMessage): Promise<HranaResponse> => {
    const { method = '', url = '', headers } = request
    if (!timingSafeEqual(digestOf(headers.authorization ?? ''), expected)) return unauthorized
    const body = await readBody(request)
    if (body === null) return responseOf(requestTooLarge())
    const sender = `${request.socket.remoteAddress} through ${server}`
    const clientVersion = headers['x-libsql-client-version']?.toString()
    return hrana.answer(method, url.replace(/\?.*/, ''), body, sender, clientVersion)
  }
  const failed = (error: unknown): HranaResponse => ({
    status: 500,
    body: JSON.stringify({ code: 'OUTCOME_UNKNOWN', message: messageOf(error) }),
  })
  return (request, response) => {
    const send = ({ status, body }: HranaResponse): void => {
      const ending = request.complete ? {} : { connection: 'close' }
      response.writeHead(status, { 'content-type': 'application/json', ...ending })
      response.end(body)
    }
    answer(request).then(send, (error: unknown) => send(failed(error)))
  }
}

/** Null if it exceeds the limit. The excess is read and dropped, because a client that is still sending would miss the answer. */
async function readBody(request: IncomingMessage): Promise<string | null> {
  const chunks: Buffer[] = []
  let byteCount = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    byteCount += chunk.length
    if (byteCount <= requestBytesMax) chunks.push(chunk)
  }
  return byteCount > requestBytesMax ? null : Buffer.concat(chunks).toString()
}

async function readToken(
  { tokenFile }: ServeFlags,
  { environment }: CommandContext,
): Promise<string | undefined> {
  const text =
    tokenFile === undefined
      ? environment['CLUSTOR_SQL_TOKEN']
      : await readFlagFile('--token-file', tokenFile)
  const token = text?.trim()
  if (token === undefined || (token.length >= tokenLengthMin && /^[!-~]+$/.test(token)))
    return token
  throw invalid(
    `the token must have at least ${tokenLengthMin} ASCII characters without spaces; make one with openssl rand -hex 24`,
  )
}

function parseListen(listen: string): { host: string; port: number } {
  const [, host, port] = /^(.+):(\d{1,5})$/.exec(listen) ?? []
  if (host !== undefined && Number(port) < 2 ** 16) return { host, port: Number(port) }
  throw invalid(`--listen ${listen} is not host:port; use an address such as ${defaultListen}`)
}

async function serverFor({ tlsCert, tlsKey }: ServeFlags, host: string): Promise<Server> {
  if (tlsCert === undefined && tlsKey === undefined) {
    const isLoopback =
      ['localhost', '[::1]'].includes(host) || (isIP(host) === 4 && host.startsWith('127.'))
    if (isLoopback) return nodeHttp().createServer()
    throw invalid(
      `${host} is not a loopback address, so the token would travel as plain text; add --tls-cert and --tls-key`,
    )
  }
  if (tlsCert === undefined || tlsKey === undefined)
    throw invalid('TLS needs both --tls-cert and --tls-key')
  const [cert, key] = [
    await readFlagFile('--tls-cert', tlsCert),
    await readFlagFile('--tls-key', tlsKey),
  ]
  try {
    return createSecureServer({ cert, key })
  } catch (error) {
    throw invalid(
      `--tls-cert and --tls-key must be a certificate and its key in PEM: ${messageOf(error)}`,
    )
  }
}

const readFlagFile = (flag: string, file: string): Promise<string> =>
  readFile(file, 'utf8').catch((error: unknown) => {
    throw invalid(`${flag} ${file} cannot be read: ${messageOf(error)}`)
  })

const invalid = (message: string): ClustorError => new ClustorError('ERR_INVALID_ARGUMENT', message)
