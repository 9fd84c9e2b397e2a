// The process that holds one tenant's tables: PostgreSQL as WebAssembly, fed and asked by the server. It is a process of its own, so
// that a query without end can be ended, and never holds up the log.
import { serialize } from 'node:v8'
import type { PGlite } from '@electric-sql/pglite'
import { toSqlFailure } from './database.js'
import { closeDatabase, engineOf, openDatabase } from './embedded.js'
import { EmbeddedReader } from './embedded-reader.js'
import type { Failure, Reply, Request } from './messages.js'
import { TenantDatabase } from './tenant-database.js'

/** The server holds a result in memory whole, in the thread of Raft. */
const replyBytesMax = 64 * 1024 * 1024

const [directory = ''] = process.argv.slice(2)
let opened: { pglite: PGlite; tables: TenantDatabase; reader: EmbeddedReader } | undefined

process.on('message', (request: Request) => {
  answer(request)
    .then(
      (value): Reply => ({ value }),
      (error: unknown): Reply => ({ failure: toFailure(error) }),
    )
    .then((reply) => process.send?.(encode(reply)))
    .catch((error: unknown) => {
      console.error(error instanceof Error ? error.message : JSON.stringify(error))
      process.exit(1)
    })
})
process.once('disconnect', () => process.exit(0))
// The server ends its databases itself. Ctrl-C and systemd signal this process too, which would end it in the middle.
process.on('SIGINT', () => undefined)
process.on('SIGTERM', () => undefined)

async function answer(request: Request): Promise<unknown> {
  if (request.kind === 'open') {
    const pglite = await openDatabase(directory, request.key)
    const tables = await TenantDatabase.open(engineOf(pglite), request.key)
    opened = { pglite, tables, reader: new EmbeddedReader(pglite) }
    return tables.progress
  }
  if (opened === undefined) return null
  if (request.kind === 'close') return closeDatabase(opened.pglite, directory)
  return request.kind === 'query' || request.kind === 'simple' || request.kind === 'extended'
    ? opened.reader.answer(request)
    : opened.tables.answer(request)
}

function encode(reply: Reply): Buffer {
  const bytes = serialize(reply)
  if (bytes.length <= replyBytesMax) return bytes
  const message = `the result has ${bytes.length} bytes, and at most ${replyBytesMax} are sent; fetch it in parts with WHERE or LIMIT`
  return encode({ failure: { code: 'limit_exceeded', message, fields: { sqlstate: '54000' } } })
}

/** What PostgreSQL says, with its SQLSTATE. @throws what broke the WebAssembly instance, which is of no use after it. */
function toFailure(error: unknown): Failure {
  if (!(error instanceof Error) || ['RuntimeError', 'RangeError'].includes(error.name)) throw error
  const { code, message, fields } = toSqlFailure(error)
  return { code, message, fields }
}
