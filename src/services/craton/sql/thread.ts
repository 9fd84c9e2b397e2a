// The thread that holds one database: PostgreSQL as WebAssembly, fed and asked by the server.
import { deserialize, serialize } from 'node:v8'
import { parentPort, workerData } from 'node:worker_threads'
import type { Engine } from './database.js'
import { isCorruption, isSqlError, toSqlFailure } from './database.js'
import type { Embedded } from './embedded.js'
import {
  checkpointIfDue,
  discardWal,
  engineOf,
  memoryBytesOf,
  onCrash,
  openDatabase,
} from './embedded.js'
import { answerRead } from './embedded-reader.js'
import { openEra } from './eras.js'
import { fieldOf, only, splitFrames } from './frames.js'
import { IdleCollection } from './idle-collection.js'
import type { Installation } from './installation.js'
import { LazyTables } from './lazy-tables.js'
import type { Failure, Progress, Reply } from './messages.js'
import type { FromThread, ThreadRequest, ToThread } from './process-messages.js'
import { TenantDatabase } from './tenant-database.js'

const collection = new IdleCollection()
let opened: (Embedded & { readonly engine: Engine; readonly tables: LazyTables }) | null = null
let onTemplate: ((archive: Uint8Array) => void) | null = null

parentPort?.on('message', (message: ToThread) => {
  if (message.kind === 'template') onTemplate?.(message.archive)
  else reply(deserialize(message.bytes) as ThreadRequest).catch(crash)
})

async function reply(request: ThreadRequest): Promise<void> {
  const outcome = await answer(request).then(
    (value): Reply => ({ value }),
    (error: unknown): Reply => ({ failure: toFailure(error) }),
  )
  const memoryBytes = opened === null ? 0 : memoryBytesOf(opened.pglite)
  send({ kind: 'reply', bytes: serialize(outcome), memoryBytes })
  collection.noteWork()
}

async function answer(request: ThreadRequest): Promise<unknown> {
  if (request.kind === 'open') return open(request)
  if (opened === null) throw new Error('no database is open')
  const { pglite, engine, tables, sizes, close } = opened
  if (request.kind === 'read') return unlessCorrupt(await answerRead(pglite, engine, request))
  if (request.kind === 'era') return openEra(engine, request.position)
  if (request.kind === 'take') {
    const isWriting = request.records.length > 0 || tables.known?.progress.backfilling.length !== 0
    if (isWriting) await checkpointIfDue(pglite)
  }
  if (request.kind === 'scrub') return (await tables.answer(request)) === true && discardWal(opened)
  if (request.kind !== 'close') return tables.answer(request).finally(() => sizes.saveGrowth())
  opened = null
  await close()
  return tables.known
}

async function open(request: Extract<ThreadRequest, { kind: 'open' }>): Promise<Progress> {
  const installation = workerData as Installation
  const embedded = await openDatabase(request, request.key, {
    installation,
    readTemplate,
    onDamage,
  })
  onCrash(embedded.pglite, crash)
  const engine = engineOf(embedded.pglite, warn)
  const known = embedded.wasClosed ? request.known : null
  const tables = new LazyTables(() => TenantDatabase.open(engine, request.key), known)
  opened = { ...embedded, engine, tables }
  return tables.progress()
}

/** Discards the database instead of answering with an error that says it is damaged. */
function unlessCorrupt(frames: Buffer): Buffer {
  // Searching a large result is much cheaper than splitting it.
  if (!frames.includes('CXX00')) return frames
  for (const error of only('E', splitFrames(frames))) {
    if (isCorruption(fieldOf(error, 'C'), fieldOf(error, 'R')))
      opened?.discard(fieldOf(error, 'M') ?? '')
  }
  return frames
}

function readTemplate(): Promise<Uint8Array> {
  send({ kind: 'creating' })
  return new Promise<Uint8Array>((resolve) => {
    onTemplate = resolve
  }).finally(() => {
    onTemplate = null
  })
}

function send(message: FromThread): void {
  parentPort?.postMessage(message)
}

function warn(message: string): void {
  send({ kind: 'warning', message })
}

/** In a thread, `process.exit` ends only the thread. */
function crash(error: unknown): never {
  warn(error instanceof Error ? error.message : JSON.stringify(error))
  process.exit(1)
}

function onDamage(problem: string): never {
  send({ kind: 'damaged', problem })
  process.exit(1)
}

/** What PostgreSQL says, with its SQLSTATE. @throws what broke the WebAssembly instance, which is of no use after it. */
function toFailure(error: unknown): Failure {
  if (!(error instanceof Error) || ['RuntimeError', 'RangeError'].includes(error.name)) throw error
  if (isSqlError(error) && isCorruption(error.code, error.routine)) opened?.discard(error.message)
  const { code, message, fields } = toSqlFailure(error)
  return { code, message, fields }
}
