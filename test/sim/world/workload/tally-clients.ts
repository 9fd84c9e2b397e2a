import { integerBetween } from '../../../../src/base/random.js'
import { Client } from '../../../../src/client.js'
import { machineAccessOf } from '../../../../src/client/client.js'
import { partitionOfHandle } from '../../../../src/database/sessions/handle-arguments.js'
import type { MachineHandle } from '../../../../src/machine/handle.js'
import type { SqlPartition } from '../../../../src/machine/entries/sql-partition.js'
import { anyOf } from '../../../campaign/plan.js'
import { codeOf, describeError, eventually, expect } from '../../../campaign/violation.js'
import { wasNotApplied } from '../../../history/recorder.js'
import { noteReached } from '../reached.js'
import type { Program } from '../program.js'
import { check, checkEqual, ignoreOutage, ignoreOutageOfNode } from './checks.js'
import { TallyModel } from './tally-model.js'
import type { Call } from './tally-model.js'
import {
  addInBatch,
  addInTransaction,
  addSingly,
  deleteBallast,
  readBallast,
  readInTransaction,
  writeBallast,
} from './tally-transaction.js'
import { SimulatedMount } from './tally-mount.js'
import type { Ballast, TransactionResult, TransactionStyle } from './tally-transaction.js'
import { tally, typedPartition } from './tally.js'
import type { Addition, Head, Receipt, Row } from './tally.js'
import type { Traffic } from './traffic.js'

type Handle = MachineHandle<typeof tally>
/** Runs a transaction where its client is. @returns null if the client's process has ended. */
type Place = (
  run: (partition: SqlPartition) => Promise<TransactionResult>,
) => Promise<TransactionResult | null>

const libraryCalls = { transaction: addInTransaction, batch: addInBatch, 'single write': addSingly }
const timeoutMs = 3_000
const timerKeys = ['a', 'b', 'c']

/** The clients of the typed partition: two that send bursts and transactions, one that reads, and short-lived ones that start at any node.
 *  A database also has two that use the handles of the nodes. */
export class TallyClients {
  readonly #model = new TallyModel()
  readonly #traffic: Traffic
  readonly #program: Program
  readonly #clients: Client[] = []
  readonly #partitions = new WeakMap<Handle, SqlPartition>()
  readonly #events: unknown[] = []
  #handle: Handle | null = null
  #stopping = new AbortController()
  #running: Promise<unknown> = Promise.resolve()
  #liveCount = 0
  /** Of the last row of ballast. Additions use the slots from 0 up. */
  #ballastSlot = 0
  /** The operator may abandon the results of calls that were sent before this time. */
  #certainFromMs = 0

  constructor(traffic: Traffic, program: Program) {
    this.#traffic = traffic
    this.#program = program
  }

  /** How many rows the clients know to exist. */
  get seenCount(): number {
    return this.#model.count
  }

  async start(): Promise<void> {
    const writers = [await this.#connect(), await this.#connect()]
    const reader = (this.#handle = await this.#connect())
    const { signal } = (this.#stopping = new AbortController())
    const actions = [
      ...writers.map((writer) => () => this.#sendBurst(writer)),
      () => this.#read(reader),
      () => this.#visit(),
      () => this.#followEvents(reader, signal),
      () => this.#followHead(reader, signal),
      ...(this.#program.becomesDatabase ? writers.map(() => () => this.#useNodes()) : []),
    ]
    this.#running = Promise.all(
      actions.map((action) => this.#traffic.repeat(`partition ${typedPartition}`, signal, action)),
    )
  }

  async stop(): Promise<void> {
    this.#handle = null
    this.#stopping.abort()
    await Promise.all([this.#running, ...this.#clients.splice(0).map((client) => client.close())])
  }

  /** Runs a procedure that may abandon the commands that are sent meanwhile. */
  async whileUncertain(procedure: () => Promise<void>): Promise<void> {
    this.#certainFromMs = Infinity
    await procedure()
    this.#certainFromMs = performance.now()
  }

  /** Resolves when one more command has been acknowledged. */
  async checkProgress(): Promise<void> {
    await eventually(`${typedPartition} accepts commands`, () => this.#sendEmpty(timeoutMs))
  }

  /** One command and one linearizable read, each with this much time. */
  async writeAndRead(deadlineMs: number): Promise<void> {
    await this.#sendEmpty(deadlineMs)
    await this.#checkRead(() => this.#handle!.queries.head(undefined, { timeoutMs: deadlineMs }))
  }

  #sendEmpty(deadlineMs: number): Promise<unknown> {
    const input = { text: '', throws: false, timer: null, cancels: null }
    return this.#send(this.#handle!, this.#model.begin(input, { hasKey: false }), deadlineMs)
  }

  /** Connects a client to the present leader. It then stays idle, so it learns of no other. @returns a function that reads through it. */
  async connectIdleReader(): Promise<() => Promise<unknown>> {
    const handle = await this.#connect()
    const partition = this.#partitions.get(handle)!
    const read = (): Promise<unknown> =>
      Promise.all([
        this.#read(handle).catch(ignoreOutage),
        this.#checkRead(() => readInTransaction(partition)),
      ])
    await read()
    return read
  }

  /** Sends one row of so many bytes to a database. */
  async writeBallast(
    bytes: number,
    form = anyOf(this.#traffic.random, ['transaction', 'single write'] as const),
  ): Promise<Ballast> {
    const slot = --this.#ballastSlot
    const outcome = await writeBallast(this.#partitions.get(this.#handle!)!, slot, bytes, form)
    return { slot, bytes, outcome }
  }

  /** Reads a row of `writeBallast`. @throws Violation if it contradicts what its writer was told. */
  async checkBallast({ slot, bytes, outcome }: Ballast): Promise<void> {
    const storedBytes = await eventually(`${typedPartition} is readable`, async () => {
      const found = await readBallast(this.#partitions.get(this.#handle!)!, slot)
      expect(found !== null, 'the query has failed')
      return found
    })
    const possible = { stored: [bytes], refused: [0], unknown: [0, bytes] }[outcome]
    check(
      possible.includes(storedBytes),
      `a write was ${outcome}, and ${storedBytes} bytes are stored`,
    )
  }

  async deleteBallast({ slot }: Ballast): Promise<void> {
    await eventually(`${typedPartition} takes a deletion`, async () => {
      const error = await deleteBallast(this.#partitions.get(this.#handle!)!, slot)
      expect(error === null, String(error))
    })
  }

  async untilMigrated(): Promise<void> {
    await eventually(`${typedPartition} is migrated`, async () => {
      const isMigrated = (await this.#verifiedRows()).some(({ kind }) => kind === 'migrate')
      expect(isMigrated, 'it runs the first version')
    })
  }

  /** @throws Violation */
  async verify(): Promise<void> {
    if (this.#handle === null) return
    await this.checkProgress()
    const rows = await this.#verifiedRows()
    const emitted = rows.filter(({ kind }) => kind === 'add').map(({ id }) => id)
    await eventually(`the feeds of ${typedPartition} catch up`, () => {
      expect(this.#events.length >= emitted.length, 'an event is missing')
      expect(this.#liveCount >= rows.length, 'the live query is stale')
    })
    for (const [at, id] of emitted.entries()) checkEqual(`event ${at + 1}`, this.#events[at], id)
    await this.#untilTimersFire(rows)
  }

  /** Timers that are not due yet are left to the next check. */
  async #untilTimersFire(rows: readonly Row[]): Promise<void> {
    const due = this.#model.dueTimers(rows)
    if (due.length === 0) return
    await eventually(`the timers of ${typedPartition} fire`, async () => {
      const late = this.#model.dueTimers(await this.#verifiedRows()).find((id) => due.includes(id))
      expect(late === undefined, `that of call ${late} is overdue`)
    })
  }

  #verifiedRows(): Promise<readonly Row[]> {
    return eventually(`${typedPartition} is readable`, () =>
      this.#model.verify(() => this.#handle!.queries.rows(undefined, { timeoutMs })),
    )
  }

  async #connect(): Promise<Handle> {
    const client = await this.#traffic.connect()
    this.#clients.push(client)
    const handle = await eventually(`${typedPartition} is active`, () =>
      client.machine(typedPartition, tally),
    )
    this.#partitions.set(handle, machineAccessOf(client, typedPartition))
    return handle
  }

  async #sendBurst(handle: Handle): Promise<void> {
    const traffic = this.#traffic
    if (this.#program.storage === 'database' && traffic.chance(40))
      return this.#transact((run) => run(this.#partitions.get(handle)!))
    const keyed = this.#model.calls.filter(({ idempotencyKey }) => idempotencyKey !== undefined)
    const deadlineMs = anyOf(traffic.random, [300, timeoutMs, 20_000, 20_000])
    const send = (call: Call) => this.#send(handle, call, deadlineMs).catch(ignoreOutage)
    const calls = Array.from({ length: traffic.drawBurstLength() }, () => this.#drawCall())
    const receipts = await Promise.all(calls.map(send))
    // Another client may have repeated a call with a key, and overtaken this burst.
    const positions = calls.flatMap(({ idempotencyKey }, at) =>
      idempotencyKey === undefined ? (receipts[at]?.position ?? []) : [],
    )
    const sorted = positions.toSorted((a, b) => a - b)
    checkEqual('the positions of a burst', positions, sorted)
    if (keyed.length === 0 || traffic.chance(50)) return
    const earlier = anyOf(traffic.random, traffic.chance(50) ? keyed : keyed.slice(-3))
    if (earlier.isApplied && traffic.chance(25)) await this.#reuseKey(handle, earlier)
    else await Promise.all([send(earlier), send(earlier)])
  }

  /** Transactions that wait on one node share its turn. The next node may not have applied them yet. */
  async #useNodes(): Promise<void> {
    const [traffic, program] = [this.#traffic, this.#program]
    for (let left = 3; left > 0 && program.databaseNodes.length > 0; left--) {
      const name = anyOf(traffic.random, program.databaseNodes)
      const read = (handle: Handle): Promise<Head> => handle.queries.head(undefined, { timeoutMs })
      const place: Place = (run) =>
        program.withHandle(name, (handle) => run(partitionOfHandle(handle)))
      const count = anyOf(traffic.random, [1, 1, 2, 4])
      await Promise.all([
        this.#checkRead(() => program.withHandle(name, read)).catch(ignoreOutageOfNode),
        ...Array.from({ length: count }, () => this.#transact(place)),
        ...(program.logOn(name)?.logsPages === true && traffic.chance(40)
          ? [this.#useMount(name)]
          : []),
      ])
    }
  }

  /** Transactions in a row keep the write lock, and the connections of a pool take turns with it. */
  async #useMount(name: string): Promise<void> {
    const mounts = new Map<object, SimulatedMount>()
    const add = (method: 'add' | 'addInTurn'): Promise<void> =>
      this.#add(method === 'add' ? 'mount' : 'mount with a pool', (input, style) =>
        this.#program.withHandle(name, (_, node) => {
          if (!mounts.has(node)) mounts.set(node, new SimulatedMount(node))
          return mounts.get(node)![method](input, style)
        }),
      )
    const shape = anyOf(this.#traffic.random, [1, 1, 4, 'pool'] as const)
    if (shape === 'pool') await Promise.all([1, 2, 3].map(() => add('addInTurn')))
    else for (let left: number = shape; left > 0; left--) await add('add')
  }

  #transact(place: Place): Promise<void> {
    const traffic = this.#traffic
    const form = traffic.chance(75)
      ? 'transaction'
      : anyOf(traffic.random, ['batch', 'single write'] as const)
    return this.#add(form, (input, style) =>
      place((partition) => libraryCalls[form](partition, input, style)),
    )
  }

  async #add(
    form: keyof typeof libraryCalls | 'mount' | 'mount with a pool',
    run: (input: Addition, style: TransactionStyle) => Promise<TransactionResult | null>,
  ): Promise<void> {
    const traffic = this.#traffic
    const text = traffic.drawText(`text ${this.#model.calls.length}`)
    const throws = form !== 'single write' && traffic.chance(35)
    const input = { text, throws, timer: null, cancels: null }
    const call = this.#model.begin(input, { hasKey: false })
    const sentMs = performance.now()
    call.attemptCount += 1
    const style = {
      pauseMs: integerBetween(
        traffic.random,
        0,
        anyOf(traffic.random, [0, 0, 5, 5, 5, 50, 50, 500]),
      ),
      withdrawal: anyOf(traffic.random, ['rollback', 'no write', 'read-only'] as const),
      losesReply: traffic.chance(20),
    }
    const result = await run(call.input, style)
    if (result === null || sentMs < this.#certainFromMs) return
    const { outcome, head } = result
    if (head !== null) this.#observe(head, call.countBefore)
    if (outcome === 'not-applied') call.attemptCount -= 1
    if (typeof outcome === 'string') return
    this.#model.acknowledge(call, outcome)
    noteReached(form)
  }

  #drawCall(): Call {
    const traffic = this.#traffic
    const { random } = traffic
    const afterMs = integerBetween(random, 0, 4_000)
    const timer = traffic.chance(50) ? { afterMs } : { afterMs, key: anyOf(random, timerKeys) }
    const input = {
      text: traffic.drawText(`text ${this.#model.calls.length}`),
      throws: traffic.chance(10),
      timer: traffic.chance(15) ? timer : null,
      cancels: traffic.chance(5) ? anyOf(random, timerKeys) : null,
    }
    return this.#model.begin(input, { hasKey: traffic.chance(25) })
  }

  /** @returns null if the call has no result that must last. */
  async #send(handle: Handle, call: Call, deadlineMs: number): Promise<Receipt | null> {
    const { input, idempotencyKey } = call
    const sentMs = performance.now()
    call.attemptCount += 1
    try {
      const receipt = await handle.commands.add(input, { idempotencyKey, timeoutMs: deadlineMs })
      if (sentMs < this.#certainFromMs) return null
      this.#model.acknowledge(call, receipt)
      return receipt
    } catch (error) {
      if (codeOf(error) === 'ERR_REJECTED') {
        const isOwn = input.throws && describeError(error).includes(`rejected ${input.id} `)
        check(isOwn, `call ${input.id} failed with ${describeError(error)}`)
        return null
      }
      if (wasNotApplied(error)) call.attemptCount -= 1
      if (codeOf(error) !== 'ERR_RESULT_GONE') throw error
      call.isApplied ||= !input.throws && sentMs >= this.#certainFromMs
      return null
    }
  }

  async #reuseKey(handle: Handle, { input, idempotencyKey }: Call): Promise<void> {
    try {
      await handle.commands.add({ ...input, text: 'other' }, { idempotencyKey, timeoutMs })
    } catch (error) {
      if (['ERR_IDEMPOTENCY_KEY_REUSED', 'ERR_RESULT_GONE'].includes(codeOf(error) ?? '')) return
      throw error
    }
    check(false, `the idempotency key of call ${input.id} was accepted with another input`)
  }

  async #read(handle: Handle): Promise<void> {
    const consistency = this.#traffic.chance(20) ? 'local' : 'linearizable'
    const read = (): Promise<Head> => handle.queries.head(undefined, { consistency, timeoutMs })
    await (consistency === 'local' ? read() : this.#checkRead(read))
  }

  /** @param read a linearizable read; null if its process has ended. */
  async #checkRead(read: () => Promise<Head | null>): Promise<void> {
    const [countMin, sentMs] = [this.#model.count, performance.now()]
    const head = await read()
    if (head !== null && sentMs >= this.#certainFromMs) this.#observe(head, countMin)
  }

  #observe(head: Head, countMin: number): void {
    check(head.count >= countMin, `a stale read saw ${head.count} of ${countMin} rows`)
    this.#model.observe(head)
  }

  /** A new client finds a new leader while the others still talk to the old one, or the other way round. */
  async #visit(): Promise<void> {
    const { random, endpoints } = this.#traffic
    const brief = { connectTimeoutMs: 300, requestTimeoutMs: 300, retryMsMin: 50 }
    const client = await Client.connect({ endpoints: [anyOf(random, endpoints)], ...brief })
    try {
      const handle = await client.machine(typedPartition, tally)
      await this.#read(handle)
      await this.#send(handle, this.#drawCall(), brief.requestTimeoutMs)
    } finally {
      await client.close()
    }
  }

  async #followEvents(handle: Handle, signal: AbortSignal): Promise<void> {
    const sentMs = performance.now()
    for await (const { event, index } of handle.events({ after: this.#events.length, signal })) {
      if (sentMs < this.#certainFromMs) return
      checkEqual('the index of an event', index, this.#events.push(event))
    }
  }

  async #followHead(handle: Handle, signal: AbortSignal): Promise<void> {
    const sentMs = performance.now()
    for await (const head of handle.live.head(undefined, { signal })) {
      if (sentMs < this.#certainFromMs) return
      check(head.count >= this.#liveCount, `a live query went back to ${head.count} rows`)
      this.#liveCount = head.count
      this.#model.observe(head)
    }
  }
}
