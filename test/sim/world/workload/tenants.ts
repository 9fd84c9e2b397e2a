/** Partitions that get a call now and then, and the writes that they must keep. */
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import type { Random } from '../../../../src/base/random.js'
import type { Client } from '../../../../src/client.js'
import type { Operator } from '../../../campaign/operator.js'
import { anyOf } from '../../../campaign/plan.js'
import { codeOf, eventually } from '../../../campaign/violation.js'
import { check, ignoreOutage } from './checks.js'
import { tenantAfter, tenantMachine } from './tenant.js'
import type { TenantRow } from './tenant.js'

export interface Tenant {
  readonly name: string
  readonly isDatabase: boolean
  /** The ids of the writes that were acknowledged. */
  readonly writes: Set<number>
  /** When each acknowledged timer is due, by its id. */
  readonly timers: Map<number, number>
}

const patiently = { timeoutMs: 20_000 }
/** A timer that is due later was set after a clock had been an hour ahead. No check waits for it. */
const timerMsMax = 120_000
/** With these, a node cannot keep all tenants open. A node alone needs no descriptors for peers, so it gets more. */
const crowdCounts = { alone: 15, withPeers: 12 }
const definition = tenantAfter(0)

export class Tenants {
  readonly all: Tenant[] = []
  /** When the last timer is due, by the wall clock, of those within `timerMsMax`. */
  lastDueMs = 0
  readonly isCrowded: boolean
  #lastId = 0

  constructor(isCrowded: boolean) {
    this.isCrowded = isCrowded
  }

  /** Creates them, unless they exist. */
  async create(operator: Operator, random: Random): Promise<void> {
    if (this.all.length > 0) return
    const crowdCount = crowdCounts[operator.nodes.names.length === 1 ? 'alone' : 'withPeers']
    for (let at = 0; at < 3 + (this.isCrowded ? crowdCount : 0); at++) {
      const isDatabase = at % 3 < 2
      this.all.push({ name: `tenant${at}`, isDatabase, writes: new Set(), timers: new Map() })
    }
    // Two placed partitions give a new node something to take.
    const onEveryNode = anyOf(random, [...this.all, null])?.name
    for (const [at, { name: partition, isDatabase }] of this.all.entries()) {
      const machine = isDatabase ? tenantMachine : 'key-value'
      const isEverywhere = partition === onEveryNode || (at >= 3 && at % 4 > 0)
      const replicas = operator.nodes.names.length < 3 || isEverywhere ? 0 : 3
      await operator.administer(`create ${partition}`, (cluster, options) =>
        cluster.createPartition({ partition, machine, replicas, ...options }),
      )
      operator.otherPartitions.set(partition, replicas || 'all')
    }
  }

  /** The pauses let calls meet partitions that are awake, that are closing, and that sleep. A crowd is also called all at once, and in turn. */
  async callSome(client: Client, random: Random): Promise<void> {
    const order = this.isCrowded
      ? anyOf(random, ['at random', 'at once', 'in turn'] as const)
      : 'at random'
    const callAfterPause = async (tenant: Tenant, at: number): Promise<void> => {
      const pauseMs = integerBetween(random, 0, 6_000)
      await sleep({ 'at random': pauseMs, 'at once': 0, 'in turn': 400 * at }[order])
      const writes = anyOf(random, [true, true, false])
      const afterMs = anyOf(random, [0, integerBetween(random, 1, 20_000)])
      const call = writes
        ? this.#writeAmidFaults(client, tenant, afterMs)
        : readTenant(client, tenant)
      await call.catch(ignoreOutage)
    }
    await Promise.all(this.all.filter(() => anyOf(random, [true, true, false])).map(callAfterPause))
  }

  /** One write and one read, neither of which may fail. */
  async writeAndRead(client: Client, tenant: Tenant): Promise<void> {
    await this.#write(client, tenant, ++this.#lastId, 0)
  }

  /** @returns its rows. @throws Violation unless they have each acknowledged write once, and with `hasFired` each timer up to `lastDueMs`. */
  async verify(client: Client, tenant: Tenant, hasFired: boolean): Promise<readonly TenantRow[]> {
    const { name, writes, timers } = tenant
    const due = [...timers].flatMap(([id, dueMs]) =>
      hasFired && dueMs <= this.lastDueMs ? id : [],
    )
    const expected = [...writes, ...due]
    const rows = await eventually(`${name} is readable`, () => readTenant(client, tenant))
    const lost = expected.find((id) => !rows.some((row) => row.id === id))
    check(lost === undefined, `${name} has lost the write or timer ${lost}`)
    check(new Set(rows.map(({ id }) => id)).size === rows.length, `${name} has a row twice`)
    return rows
  }

  #noteTimer(dueMs: number): void {
    if (dueMs <= Date.now() + timerMsMax) this.lastDueMs = Math.max(this.lastDueMs, dueMs)
  }

  /** A replica that has restarted answers a retry without its result. That acknowledges the write, so it must be kept. */
  async #writeAmidFaults(client: Client, tenant: Tenant, afterMs: number): Promise<void> {
    const id = ++this.#lastId
    try {
      await this.#write(client, tenant, id, afterMs)
    } catch (error) {
      if (codeOf(error) !== 'ERR_RESULT_GONE' || !tenant.isDatabase) throw error
      if (afterMs === 0) tenant.writes.add(id)
      else tenant.timers.set(id, Date.now() + afterMs)
    }
  }

  /** @param afterMs above 0, a database sets a timer that writes. */
  async #write(client: Client, tenant: Tenant, id: number, afterMs: number): Promise<void> {
    if (!tenant.isDatabase) await client.keyValue(tenant.name).put(String(id), '', patiently)
    else {
      const { commands } = await client.machine(tenant.name, definition, patiently)
      if (afterMs > 0) {
        // A call that fails may have set its timer.
        const dueMs = await commands
          .addLater({ id, afterMs }, patiently)
          .finally(() => this.#noteTimer(Date.now() + afterMs))
        this.#noteTimer(dueMs)
        tenant.timers.set(id, dueMs)
        return
      }
      await commands.add(id, patiently)
    }
    tenant.writes.add(id)
    const rows = await readTenant(client, tenant)
    check(
      rows.some((row) => row.id === id),
      `${tenant.name} does not show the write ${id}`,
    )
  }
}

export async function readTenant(
  client: Client,
  { name, isDatabase }: Tenant,
): Promise<readonly TenantRow[]> {
  if (isDatabase)
    return (await client.machine(name, definition, patiently)).queries.rows(undefined, patiently)
  const rows: TenantRow[] = []
  for await (const { key } of client.keyValue(name).scan()) rows.push({ id: Number(key), atMs: 0 })
  return rows
}
