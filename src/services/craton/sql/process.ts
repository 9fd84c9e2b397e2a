// The process that holds one tenant's tables at a time: PostgreSQL as WebAssembly, fed and asked by the server. It is a process of its own,
// so that a query without end can be ended, and never holds up the log.
import { writeSync } from 'node:fs'
import { serialize } from 'node:v8'
import type { Engine } from './database.js'
import { toSqlFailure } from './database.js'
import type { Embedded, Place } from './embedded.js'
import { checkpointIfDue, discardWal, engineOf, onCrash, openDatabase } from './embedded.js'
import { answerRead } from './embedded-reader.js'
import { openEra } from './eras.js'
import type { Known } from './lazy-tables.js'
import { LazyTables } from './lazy-tables.js'
import type { Failure, Reply, Request, RequestOf } from './messages.js'
import { TenantDatabase } from './tenant-database.js'

type Message =
  | Exclude<Request, { kind: 'open' }>
  | (RequestOf<'open'> & Place & { readonly known: Known | null })

let opened: (Embedded & { readonly engine: Engine; readonly tables: LazyTables }) | null = null

process.on('message', (request: Message) => {
  answer(request)
    .then(
      (value): Reply => ({ value }),
      (error: unknown): Reply => ({ failure: toFailure(error) }),
    )
    .then((reply) => process.send?.(serialize(reply)))
    .catch(crash)
})
process.once('disconnect', () => process.exit(0))
// The server ends its databases itself. Ctrl-C and systemd signal this process too, which would end it in the middle.
process.on('SIGINT', () => undefined)
process.on('SIGTERM', () => undefined)

async function answer(request: Message): Promise<unknown> {
  if (request.kind === 'open') {
    const embedded = await openDatabase(request, request.key)
    onCrash(embedded.pglite, crash)
    const engine = engineOf(embedded.pglite)
    const known = embedded.wasClosed ? request.known : null
    const tables = new LazyTables(() => TenantDatabase.open(engine, request.key), known)
    opened = { ...embedded, engine, tables }
    return tables.progress()
  }
  if (opened === null) throw new Error('no database is open')
  const { pglite, engine, tables, close } = opened
  if (request.kind === 'read') return answerRead(pglite, engine, request)
  if (request.kind === 'era') return openEra(engine, request.position)
  if (request.kind === 'take') {
    const isWriting = request.records.length > 0 || tables.known?.progress.backfilling.length !== 0
    if (isWriting) await checkpointIfDue(pglite)
  }
  if (request.kind === 'scrub') return (await tables.answer(request)) === true && discardWal(pglite)
  if (request.kind !== 'close') return tables.answer(request)
  opened = null
  await close()
  return tables.known
}

function crash(error: unknown): never {
  writeSync(2, error instanceof Error ? error.message : JSON.stringify(error))
  process.exit(1)
}

/** What PostgreSQL says, with its SQLSTATE. @throws what broke the WebAssembly instance, which is of no use after it. */
function toFailure(error: unknown): Failure {
  if (!(error instanceof Error) || ['RuntimeError', 'RangeError'].includes(error.name)) throw error
  const { code, message, fields } = toSqlFailure(error)
  return { code, message, fields }
}
