/** A client of the typed partition, which checks that its commands run exactly once. */
import { setTimeout as sleep } from 'node:timers/promises'

import { Client } from '../../../src/client.js'
import type { MachineHandle } from '../../../src/machine/handle.js'
import { eventually, Violation } from '../../campaign/violation.js'
import { wasNotApplied } from '../../history/recorder.js'
import { drawsTimers, tally, timedTally } from './program.js'
import { currentWorld } from './runtime/world.js'

export const typedPartition = 'tally'

const timeoutMs = 3_000

export class TypedClient {
  /** While it is set, the operator may abandon commands, so their results are not recorded. */
  isUncertain = false
  /** The position of each acknowledged id. */
  readonly #positions = new Map<number, number>()
  readonly #refused = new Set<number>()
  #session: { client: Client; handle: MachineHandle<typeof tally> } | null = null
  #count = 0
  readonly #mayBeLate: () => Promise<boolean>

  /** @param mayBeLate whether the cluster reports that timers are late. */
  constructor(mayBeLate: () => Promise<boolean>) {
    this.#mayBeLate = mayBeLate
  }

  async start(endpoints: readonly string[]): Promise<void> {
    const client = await eventually('a client connects', () =>
      Client.connect({ endpoints, retryMsMin: 50 }),
    )
    const handle = await eventually(`${typedPartition} accepts commands`, () =>
      client.machine(typedPartition, tally),
    )
    const session = (this.#session = { client, handle })
    const work = async (): Promise<void> => {
      while (this.#session === session) {
        // `add` has recorded the failure.
        await this.add().catch(() => undefined)
        await sleep(100 + 1_000 * Math.random())
      }
    }
    work().catch((error: unknown) => currentWorld()!.main.fail(error))
  }

  async stop(): Promise<void> {
    const client = this.#session?.client
    this.#session = null
    await client?.close()
  }

  async add(): Promise<void> {
    const id = ++this.#count
    const wasUncertain = this.isUncertain
    try {
      const position = await this.#session!.handle.commands.add(id, { timeoutMs })
      if (!wasUncertain && !this.isUncertain) this.#positions.set(id, position)
    } catch (error) {
      if (wasNotApplied(error)) this.#refused.add(id)
      throw error
    }
  }

  /** @throws Violation */
  async verify(): Promise<void> {
    const handle = this.#session?.handle
    if (handle === undefined) return
    await eventually(`${typedPartition} accepts commands`, () => this.add())
    const expected = [...this.#positions]
    const ids = await eventually(`${typedPartition} is readable`, () =>
      handle.queries.ids(undefined, { timeoutMs }),
    )
    const lost = expected.filter(([id, position]) => ids[position] !== id)
    const fail = (problem: string): never => {
      throw new Violation(`partition ${typedPartition}: ${problem}`)
    }
    if (lost.length > 0) fail(`${lost.length} acknowledged writes are missing or changed`)
    if (new Set(ids).size < ids.length) fail('a command ran twice')
    if (ids.some((id) => this.#refused.has(id))) fail('a command ran although it was refused')
    if (drawsTimers())
      await verifyTimersAndEvents(this.#session!.client, ids, this.#mayBeLate, fail)
  }
}

/** Each id was emitted at its position, and its timer has either fired once or was cancelled. */
async function verifyTimersAndEvents(
  client: Client,
  ids: readonly number[],
  mayBeLate: () => Promise<boolean>,
  fail: (problem: string) => never,
): Promise<void> {
  const handle = await eventually(`${typedPartition} is readable`, () =>
    client.machine(typedPartition, timedTally),
  )
  const ended = await eventually(`the timers of ${typedPartition} fire`, async () => {
    const found = await handle.queries.ended(undefined, { timeoutMs })
    if (ids.every((id) => found.includes(id)) || (await mayBeLate())) return found
    throw new Error('a timer has not fired')
  })
  if (new Set(ended).size < ended.length) fail('a timer fired twice, or although it was cancelled')
  const events = await eventually(`the events of ${typedPartition} are readable`, async () => {
    const found: unknown[] = []
    const signal = AbortSignal.timeout(timeoutMs)
    for await (const { event } of handle.events({ after: 0, signal })) {
      if (found.push(event) === ids.length) break
    }
    return found
  })
  if (events.some((event, at) => event !== ids[at])) fail('an event is missing or repeated')
}
