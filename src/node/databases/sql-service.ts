import { randomUUID } from 'node:crypto'

import { timeCall } from '../../apply/call-table.js'
import { pinState } from '../../apply/pinned-state.js'
import type { PinnedState } from '../../apply/pinned-state.js'
import { ClustorError } from '../../base/errors.js'
import { shellWord } from '../../base/shell-word.js'
import { invalidArgument, isBytes } from '../../base/values.js'
import { gateClosedText } from '../../control-plane/gates.js'
import { readInBackground } from '../../database/tasks/background-read.js'
import { databaseOf } from '../../database/runtime/database.js'
import type { Database, NodePorts } from '../../database/runtime/database.js'
import { writeTimeLeft } from '../../machine/entries/caller-time.js'
import { encodeTask } from '../../database/tasks/task-entry.js'
import type { ImportStep, TaskEntry } from '../../database/tasks/task-entry.js'
import { measureSpace, vacuumIncrementally } from '../../database/tasks/incremental-vacuum.js'
import { runScript } from '../../database/tasks/script.js'
import { unpackData } from '../../database/tasks/sql-operation.js'
import type { ImportHistories, ImportPlan, SqlRequest } from '../../database/tasks/sql-operation.js'
import { hasShrunk, importInProgressError } from '../../database/tasks/tasks.js'
import type { Handler, SqlGrants } from '../../machine/metadata/machine-code.js'
import { drizzleTable } from '../../database/migrations/conventions.js'
import { planImport } from '../../database/migrations/import-history.js'
import type { FileHistory } from '../../database/migrations/import-history.js'
import type { MigrationTask } from '../../database/migrations/migration.js'
import { compareWithHistory, planMigrations } from '../../database/migrations/plan.js'
import { decodeReply, encodeFailure, encodeResult } from '../../machine/codec/replies.js'
import { runQuery, scriptName } from '../../machine/state/run-handler.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { Rules } from '../../machine/storage/rules.js'
import type { Replica } from '../../replica/replica.js'
import { applyPatch, exportPatchOf } from '../../database/tasks/export-patch.js'
import type { ExportPatch } from '../../database/tasks/export-patch.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { typedMachineOf } from '../partitions/typed-replica.js'

interface Export {
  readonly id: string
  readonly pinned: PinnedState
  readonly patch: ExportPatch
  readonly end: () => void
  readonly idle: NodeJS.Timeout
}

const exportChunkBytes = 2 * 1024 * 1024
const exportIdleMs = 30_000
const taskTimeoutMs = 10 * 60_000

/** Serves the operation `sql` of one replica, for administrators and for the migrations of other nodes. */
export class SqlService {
  readonly #replica: Replica
  #export: Export | null = null

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** @returns a reply, as a command does. */
  async answer(request: ControlMap): Promise<Uint8Array> {
    const step = readText(request, 'step') as SqlRequest['step']
    const id = (): string => readText(request, 'id')
    // An export goes on after a change of leader.
    if (step === 'export') return this.#readExport(id(), readInteger(request, 'offset'))
    if (step === 'end-export') {
      if (this.#export?.id === id()) this.#export.end()
      return encodeResult(null)
    }
    const machine = await this.#replica.read(() => this.#machine())
    const propose = (task: TaskEntry['task']): Promise<Uint8Array> => this.#propose(machine, task)
    switch (step) {
      case 'read':
        return this.#read(machine, sqlOf(request), timeoutOf(request) ?? machine.defaultTimeoutMs())
      case 'write':
        if (machine.metadata.database.isImporting) throw importInProgressError()
        return this.#propose(
          machine,
          { op: 'script', sql: sqlOf(request), key: id() },
          timeoutOf(request),
        )
      case 'history': {
        if (machine.metadata.database.isImporting) throw importInProgressError()
        const { history, origin } = this.#databaseOf(machine)
        return encodeResult(request['withOrigin'] === true ? { history, origin } : history)
      }
      case 'migrate':
        return this.#migrate(machine, request)
      case 'begin-import':
        return this.#beginImport(machine, request)
      case 'import': {
        const steps = dataOf(request) as ImportStep[]
        return propose({ op: step, id: id(), sequence: readInteger(request, 'sequence'), steps })
      }
      case 'hold-import': {
        const part = { id: id(), sequence: readInteger(request, 'sequence') }
        this.#databaseOf(machine).heldImport.add(
          part,
          readInteger(request, 'offset'),
          bytesOf(request),
        )
        return encodeResult(null)
      }
      case 'held-import': {
        const [sequence, byteCount] = [
          readInteger(request, 'sequence'),
          readInteger(request, 'byteCount'),
        ]
        return propose({ op: step, id: id(), sequence, byteCount })
      }
      case 'finish-import':
      case 'abort-import':
        this.#databaseOf(machine).heldImport.clear()
        return propose({ op: step, id: id() })
      case 'grant':
        this.#databaseOf(machine).statements.assertSupported()
        return propose({ op: step, grants: grantsOf(request) })
      case 'vacuum':
        return this.#vacuum(machine, request)
      case 'measure':
        return encodeResult(measureSpace(this.#databaseOf(machine).file))
      case 'incremental-vacuum':
        return this.#vacuumIncrementally(machine)
      case 'begin-export':
        return this.#beginExport(machine, request)
      default:
        throw invalidArgument('step', step, 'a step of the operation sql')
    }
  }

  #machine(): TypedMachine {
    const machine = typedMachineOf(this.#replica)
    if (machine?.code.newest.storage !== 'sqlite')
      throw this.#mismatch('does not keep its state in SQLite')
    if (machine.checks.isDisputed) throw machine.checks.refusal('ERR_UNAVAILABLE')
    if (machine.state.isOnDisk) return machine
    throw new ClustorError('ERR_BUSY', `the database of ${this.#replica.name} is not active yet`)
  }

  #databaseOf(machine: TypedMachine): Database {
    const database = databaseOf(machine)
    if (database?.isActive === true) return database
    throw this.#mismatch(
      'runs defineMachine, so only its commands can change it; convert it with defineDatabase',
    )
  }

  #mismatch(text: string): ClustorError {
    const partition = this.#replica.name
    return new ClustorError('ERR_MACHINE_MISMATCH', `partition ${partition} ${text}`, {
      fields: { partition },
    })
  }

  async #propose(
    machine: TypedMachine,
    task: TaskEntry['task'],
    timeoutMs?: number,
  ): Promise<Uint8Array> {
    this.#databaseOf(machine)
    const entry = encodeTask(task)
    if (timeoutMs !== undefined) writeTimeLeft(entry, timeoutMs)
    const proposed = machine.privileged('task', () =>
      this.#replica.propose(entry, { timeoutMs: taskTimeoutMs }),
    )
    return (await proposed).result as Uint8Array
  }

  async #read(machine: TypedMachine, sql: string, timeoutMs: number): Promise<Uint8Array> {
    const deadlineMs = performance.now() + timeoutMs
    const call = { name: scriptName, handler: runScript as Handler, input: sql }
    return (
      (await readInBackground(machine, sql, timeoutMs)) ??
      timeCall(machine, 'query', scriptName, () =>
        runQuery(machine.state, call, deadlineMs - performance.now()),
      )
    )
  }

  async #migrate(machine: TypedMachine, request: ControlMap): Promise<Uint8Array> {
    const task = migrationOf(request, machine.metadata.rules)
    try {
      if (request['isTried'] !== true) await this.#nodeOf(machine).tryMigration(task)
    } catch (error) {
      if (!(error instanceof ClustorError) || error.code !== 'ERR_MIGRATION_FAILED') throw error
      return encodeFailure(error.code, error.message)
    }
    return this.#propose(machine, task)
  }

  #nodeOf(machine: TypedMachine): NodePorts {
    const { node } = this.#databaseOf(machine)
    if (node !== null) return node
    throw new ClustorError('ERR_BUSY', `the database of ${this.#replica.name} is not open yet`)
  }

  /** Its result is the size of the database afterwards. */
  async #vacuum(machine: TypedMachine, request: ControlMap): Promise<Uint8Array> {
    const { rules, database } = machine.metadata
    const id = 'id' in request ? readText(request, 'id') : randomUUID()
    const enablesIncremental = request['enablesIncremental'] === true
    if (enablesIncremental && !database.logsPages) {
      const message = `${this.#replica.name} logs statements, so its replicas are vacuumed one at a time while writes go on; leave out --enable-incremental`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    const enablesFull = enablesIncremental && request['enablesFull'] === true
    const task = {
      op: 'vacuum',
      ...(enablesIncremental && { enablesIncremental }),
      ...(enablesFull && { enablesFull }),
    } as const
    if (rules.vacuumsInTurn && !database.logsPages) await this.#nodeOf(machine).vacuum(id)
    else decodeReply(await this.#propose(machine, task), 'vacuum')
    const size = machine.state.disk.size()
    if (hasShrunk(size)) return encodeResult(size.bytes)
    const message = `the leader could not vacuum ${this.#replica.name}: ${machine.state.disk.vacuumFailure}`
    throw new ClustorError('ERR_REJECTED', message)
  }

  async #vacuumIncrementally(machine: TypedMachine): Promise<Uint8Array> {
    const space = await vacuumIncrementally(this.#databaseOf(machine).file, async (task) =>
      decodeReply(await this.#propose(machine, task), 'vacuum'),
    )
    return encodeResult(space)
  }

  async #beginImport(machine: TypedMachine, request: ControlMap): Promise<Uint8Array> {
    const { migrations: set, node } = this.#databaseOf(machine)
    const { applied, record } = planImport(set, historiesOf(request), request['baseline'])
    const { skipped = [] } = record
    const isRecorded = Object.keys(record).length > 0 && (node?.recordsOrigins() ?? true)
    if (skipped.length > 0 && !isRecorded) {
      const message = `the import must record that ${skipped.join(', ')} does not run, but ${gateClosedText('data-origins')}`
      throw new ClustorError('ERR_GATE_CLOSED', message)
    }
    const id = readText(request, 'id')
    const task = {
      op: 'begin-import',
      id,
      applied,
      ...(isRecorded && { imported: record }),
    } as const
    decodeReply(await this.#propose(machine, task), 'import')
    const { pending } = compareWithHistory(set.migrations, applied)
    const { refusal } = planMigrations(set, applied, { kind: 'imported', ...record })
    return encodeResult({
      applied: applied.map(({ name }) => name),
      pending: pending.flatMap(({ name, text }) =>
        text === null || skipped.includes(name) ? [] : name,
      ),
      ...(skipped.length > 0 && { skipped }),
      ...(refusal !== null && { refusal }),
      ...(machine.metadata.rules.importsShadowTables && { copiesShadowTables: true }),
      ...(machine.metadata.database.logsPages && { logsPages: true }),
    } satisfies ImportPlan)
  }

  get isExporting(): boolean {
    return this.#export !== null
  }

  /** Its result is the names of the migrations that the file includes. */
  #beginExport(machine: TypedMachine, request: ControlMap): Promise<Uint8Array> {
    const id = readText(request, 'id')
    return this.#replica.betweenBatches((_machine, index) => {
      if (machine.metadata.database.isImporting) throw importInProgressError()
      if (this.#export?.id === id) this.#export.end()
      if (this.#export !== null) throw new ClustorError('ERR_BUSY', 'another export is running')
      const damaged = this.#damageError()
      if (damaged !== null) throw damaged
      const database = databaseOf(machine)
      const isWhole = database === null || request['dropsEngineTables'] === true
      const patch = isWhole ? {} : exportPatchOf(database.file)
      const ending = new AbortController()
      const pinned = machine[pinState]({ index, signal: ending.signal })
      if (pinned === null) throw this.#mismatch('does not keep its state in SQLite')
      const end = (): void => ending.abort()
      const idle = setTimeout(end, exportIdleMs).unref()
      this.#export = { id, pinned, patch, end, idle }
      pinned.signal.addEventListener('abort', () => {
        clearTimeout(idle)
        this.#export = null
      })
      return encodeResult([...machine.metadata.migrations.records.keys()])
    })
  }

  async #readExport(id: string, offset: number): Promise<Uint8Array> {
    if (this.#export?.id !== id) {
      throw new ClustorError(
        'ERR_NOT_FOUND',
        'the export was interrupted on its node; run it again',
      )
    }
    const { idle, pinned, patch } = this.#export
    idle.refresh()
    // The first byte of a snapshot is its format.
    const bytes = await pinned.read(offset + 1, exportChunkBytes).catch((error: unknown) => {
      throw this.#damageError() ?? error
    })
    applyPatch(patch, bytes, offset)
    return encodeResult(bytes)
  }

  /** The store reports damage as ERR_SNAPSHOT_UNAVAILABLE, which a client would retry until its timeout. */
  #damageError(): ClustorError | null {
    const damage = typedMachineOf(this.#replica)?.state.inspect() ?? null
    if (damage === null) return null
    const message = `${damage}; export again once clustor why no longer reports that. If this is the only replica, stop its node, and run clustor sql salvage ${shellWord(this.#replica.name)} FILE`
    return new ClustorError('ERR_SNAPSHOT_CORRUPT', message)
  }
}

/** An entry has only the fields that the partition's rules know. The sender has checked the gate of `ignoresKeys`. */
function migrationOf(request: ControlMap, rules: Rules): MigrationTask {
  const { sql, checksum, isBaseline, file, allowsQuotedStrings, appliedCount, ignoresKeys } =
    dataOf(request) as MigrationTask
  return {
    op: 'migrate',
    name: readText(request, 'name'),
    sql,
    checksum,
    isBaseline,
    ...(rules.extendsMigrationSql && { file, allowsQuotedStrings }),
    ...(rules.skipsStaleMigrations && { appliedCount }),
    ...(ignoresKeys === true && { ignoresKeys }),
  }
}

function historiesOf(request: ControlMap): FileHistory[] {
  const items = dataOf(request) as ImportHistories
  const rows = items.filter((item) => typeof item === 'string').map((hash) => ({ hash }))
  return [...items.filter((item) => typeof item !== 'string'), { table: drizzleTable, rows }]
}

const grantsOf = ({ observerReads, clientWrites }: ControlMap): SqlGrants => ({
  observerReads: observerReads === true,
  clientWrites: clientWrites === true,
})

const timeoutOf = (request: ControlMap): number | undefined =>
  'timeoutMs' in request ? readInteger(request, 'timeoutMs') : undefined

function sqlOf({ sql }: ControlMap): string {
  if (typeof sql === 'string') return sql
  throw invalidArgument('sql', sql, 'text')
}

const dataOf = (request: ControlMap): unknown => unpackData(bytesOf(request))

function bytesOf({ data }: ControlMap): Uint8Array {
  if (isBytes(data)) return data
  throw invalidArgument('data', data, 'bytes')
}
