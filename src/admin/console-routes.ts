import { readFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { ClustorError } from '../base/errors.js'
import type { AdminReply, AdminRequest } from './http.js'
import type { PageQuestion } from './pages.js'
import { parameter } from './route.js'
import type { Route } from './route.js'
import type { AdminSubject } from './subject.js'

/** Everything that the console loads; nothing of it comes from another host. */
const files = {
  'index.html': 'text/html; charset=utf-8',
  'console.css': 'text/css; charset=utf-8',
  'console.js': 'text/javascript; charset=utf-8',
  'theme.js': 'text/javascript; charset=utf-8',
} as const
const folder = new URL('../../console/', import.meta.url)
const policy =
  "default-src 'self'; img-src 'self' data:; style-src 'self' 'unsafe-inline'; frame-ancestors 'none'"

const periodMs = 1_000

/** The console, and what it shows once a second. */
export function consoleRoutes(subject: AdminSubject): readonly Route[] {
  const read = (path: string, summary: string, handle: Route['handle']): Route => ({
    method: 'get',
    path,
    role: 'observer',
    summary,
    handle,
  })
  return [
    read('/console', 'The console, for browsers.', (request, reply) =>
      sendFile('index.html', request, reply),
    ),
    read('/console/:file', 'Its parts.', (request, reply) =>
      sendFile(parameter(request, 'file') ?? '', request, reply),
    ),
    read('/v1/cluster', 'All nodes and partitions, as this node sees them.', () =>
      subject.cluster(),
    ),
    read('/v1/cluster/past', 'What writes waited for while somebody looked, for charts.', () => ({
      past: subject.past(),
    })),
    read('/v1/pages/:page', 'A page that the program around the node adds.', (request) => {
      const { about = '' } = request.query as { readonly about?: string }
      return subject.pages.show(parameter(request, 'page') ?? '', about)
    }),
    read('/v1/pages/:page/query', 'Answers the query box of such a page.', (request) =>
      subject.pages.query(parameter(request, 'page') ?? '', questionOf(request)),
    ),
    read(
      '/v1/cluster/live',
      'All nodes and partitions every second, as server-sent events.',
      (request, reply) => {
        follow(subject, request, reply)
      },
    ),
  ]
}

function questionOf({ query, raw }: AdminRequest): PageQuestion {
  // A page of another site cannot read the answer, but could keep the node busy; its GET has no Origin to refuse it by.
  if (String(raw.headers['sec-fetch-site']).endsWith('-site')) {
    throw new ClustorError('ERR_FORBIDDEN', 'a page of another site may not send queries')
  }
  const { about = '', text, position = '' } = query as Readonly<Record<string, unknown>>
  const isPosition = typeof position === 'string' && /^\d{0,15}$/.test(position)
  if (typeof about !== 'string' || typeof text !== 'string' || !isPosition) {
    const message = 'a query has one text, and may have one about and one position, a whole number'
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  return { about, text, position: position === '' ? null : Number(position) }
}

function sendFile(name: string, { raw }: AdminRequest, reply: AdminReply): AdminReply {
  const type = Object.hasOwn(files, name) ? files[name as keyof typeof files] : undefined
  if (type === undefined) return reply.code(404).send({ error: { code: 'ERR_NOT_FOUND' } })
  const takesGzip = /\bgzip\b(?!;q=0(?![.\d]))/.test(raw.headers['accept-encoding'] ?? '')
  if (takesGzip) reply.header('content-encoding', 'gzip')
  return reply
    .type(type)
    .header('vary', 'accept-encoding')
    .header('content-security-policy', policy)
    .header('cache-control', 'no-cache')
    .send(readFileSync(new URL(takesGzip ? `${name}.gz` : name, folder)))
}

function follow(subject: AdminSubject, { raw }: AdminRequest, reply: AdminReply): void {
  reply.hijack()
  const { raw: response } = reply
  response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
  const send = (): void => {
    // A reader that is slower than the clock misses some.
    if (response.writableNeedDrain) return
    subject.cluster().then(
      (facts) => write(response, facts),
      () => response.end(),
    )
  }
  const timer = setInterval(send, periodMs)
  raw.once('close', () => clearInterval(timer))
  send()
}

function write(response: ServerResponse, facts: unknown): void {
  if (!response.writableEnded) response.write(`data: ${JSON.stringify(facts)}\n\n`)
}
