// The process that holds one tenant's tables: PostgreSQL as WebAssembly, fed and asked by the server. It is a process of its own, so
// that a query without end can be ended, and never holds up the log.
import { serialize } from 'node:v8'
import { messages } from '@electric-sql/pglite'
import { CratonError } from '../core/errors.js'
import type { Failure, Reply, Request } from './messages.js'
import { TenantDatabase } from './tenant-database.js'

/** The server holds a result in memory whole, in the thread of Raft. */
const replyBytesMax = 64 * 1024 * 1024

const [directory = ''] = process.argv.slice(2)
let database: TenantDatabase | undefined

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
  if (request.kind !== 'open') return database?.answer(request)
  database = await TenantDatabase.open(directory, request.key)
  return database.progress
}

function encode(reply: Reply): Buffer {
  const bytes = serialize(reply)
  if (bytes.length <= replyBytesMax) return bytes
  const message = `the result has ${bytes.length} bytes, and at most ${replyBytesMax} are sent; fetch it in parts with WHERE or LIMIT`
  return encode({ failure: { code: 'limit_exceeded', message, fields: { sqlstate: '54000' } } })
}

/** What PostgreSQL says, with its SQLSTATE. @throws what broke the WebAssembly instance, which is of no use after it. */
function toFailure(error: unknown): Failure {
  if (error instanceof CratonError)
    return { code: error.code, message: error.message, fields: error.fields }
  if (!(error instanceof Error) || ['RuntimeError', 'RangeError'].includes(error.name)) throw error
  const { code = 'XX000', hint } = error instanceof messages.DatabaseError ? error : {}
  const fields = { sqlstate: code, ...(hint === undefined ? {} : { hint }) }
  return { code: 'sql_failed', message: error.message, fields }
}
