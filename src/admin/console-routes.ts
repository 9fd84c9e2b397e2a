import { readdirSync, readFileSync } from 'node:fs'
import { ClustorError } from '../base/errors.js'
import { jsonLine } from '../base/json-line.js'
import { consoleFolder } from '../native/package-files.js'
import { streamEvents } from './event-stream.js'
import type { AdminReply, AdminRequest } from './http.js'
import type { PageQuestion } from './pages.js'
import { parameter, readRoute } from './route.js'
import type { Route } from './route.js'
import type { AdminSubject } from './subject.js'

/** The page carries the rest of its policy; browsers take this part from a header only. */
const policy = "frame-ancestors 'none'"

/** The console, and what it shows once a second. */
export function consoleRoutes(subject: AdminSubject): readonly Route[] {
  return [
    readRoute('/console', 'The console, for browsers.', (request, reply) =>
      sendFile('index.html', request, reply),
    ),
    readRoute('/console/:file', "The console's assets.", (request, reply) =>
      sendFile(parameter(request, 'file') ?? '', request, reply),
    ),
    readRoute('/v1/cluster', 'All nodes and partitions, as this node sees them.', () =>
      subject.cluster(),
    ),
    readRoute(
      '/v1/cluster/past',
      'Write latency by stage, recorded while a console was open.',
      () => ({
        past: subject.past(),
      }),
    ),
    readRoute('/v1/pages/:page', 'A console page added by the embedding program.', (request) => {
      const { about = '' } = request.query as { readonly about?: string }
      return subject.pages.show(parameter(request, 'page') ?? '', about)
    }),
    readRoute('/v1/pages/:page/query', "Runs a query from a console page's query box.", (request) =>
      subject.pages.query(parameter(request, 'page') ?? '', questionOf(request)),
    ),
    readRoute(
      '/v1/cluster/live',
      'All nodes and partitions every second, as server-sent events.',
      (_, reply) => {
        streamEvents(reply, async () => `data: ${jsonLine(await subject.cluster())}\n\n`)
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
  const folder = consoleFolder()
  const isPage = name === 'index.html'
  const isScript = name.endsWith('.js') && readdirSync(folder).includes(name)
  if (!isPage && !isScript)
    throw new ClustorError('ERR_NOT_FOUND', `the console has no file ${name}; load the page again`)
  const takesGzip = /\bgzip\b(?!;q=0(?![.\d]))/.test(raw.headers['accept-encoding'] ?? '')
  if (takesGzip) reply.header('content-encoding', 'gzip')
  return reply
    .type(`text/${isPage ? 'html' : 'javascript'}; charset=utf-8`)
    .header('vary', 'accept-encoding')
    .header('content-security-policy', policy)
    .header('cache-control', isPage ? 'no-cache' : 'private, max-age=31536000, immutable')
    .send(readFileSync(new URL(takesGzip ? `${name}.gz` : name, folder)))
}
