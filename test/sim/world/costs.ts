/** What a cluster may cost once its faults have ended: idle partitions close and stay small, and the nodes leak nothing. */
import { setTimeout as sleep } from 'node:timers/promises'

import { snapshotIdleMs } from '../../../src/database/statements/steps.js'
import { closingCountOn } from './evictions.js'
import type { WorldOperator } from './operator.js'
import type { Resources } from './runtime/process.js'
import { find } from './runtime/syscalls.js'
import type { Applications } from './workload/applications.js'

/** A leader tries to close its partition at least every ten seconds, and may have to upload and compare it first. */
const closeMs = 30_000
const pollMs = 250
/** For the entries, the snapshots and the pages of a tenant's few writes. */
const growthBytesMax = 256 * 1024
/** A wake adds an election of 12 KiB to the log, whose next segment is twice as large as the last. */
const wakeBytes = 3 * 12 * 1024
/** The longest timeout of a call that the clients may have left behind. A database also waits for their read-only transactions. */
const callMs = 20_000
/** A write leaves timers behind for a while. The longest is the log's, for the default `syncStallMs` of 5 s. */
const afterWriteMs = 6_000
const sampleCount = 30
/** For each node. A process that has led or served may have a few more than a new one. */
const spareTimers = 2
/** A node opens these with their first use, and keeps them: its audit log, one more connection to each database, and one to each
 *  node's peer port. The other end of that one is counted too. */
const openedOnDemand = /(\/audit\.log|\/state\.db)$|^n\d+: connection /

/** The timers of all nodes together, whose number on each depends on who leads, and the descriptors of each node by their target. */
type Level = Map<string, number>

export class Costs {
  readonly #operator: WorldOperator
  readonly #fail: (problem: string) => void
  /** Of each tenant, on the node where it was largest when it was first measured. */
  readonly #firstBytes = new Map<string, number>()
  /** Partitions that have been reported. A known fault lets the seed go on, and would cost the whole wait again. */
  readonly #stayOpen = new Set<string>()

  constructor(operator: WorldOperator, fail: (problem: string) => void) {
    this.#operator = operator
    this.#fail = fail
  }

  mustClose(partition: string): boolean {
    return !this.#stayOpen.has(partition)
  }

  /** Waits until each of these partitions has been closed on all nodes at some moment. @returns those that have not. */
  async untilClosed(partitions: readonly string[], timeoutMs: number): Promise<string[]> {
    const endMs = performance.now() + timeoutMs
    let open = partitions.filter((name) => this.mustClose(name))
    while (open.length > 0 && performance.now() < endMs) {
      await sleep(pollMs)
      const { program, nodes } = this.#operator
      const replicas = program.statusesOn(nodes.names)
      open = open.filter((name) => replicas.some(({ partition }) => partition === name))
    }
    return open
  }

  async checkClosing(partitions: readonly string[]): Promise<void> {
    for (const name of await this.untilClosed(partitions, closeMs)) {
      this.#stayOpen.add(name)
      const { program, nodes } = this.#operator
      const replicas = program.statusesOn(nodes.names).filter((each) => each.partition === name)
      const obstacles = replicas.map(({ keptAwakeBy }) => keptAwakeBy ?? 'nothing').join(', ')
      this.#fail(`the idle ${name} stays open for ${closeMs / 1_000} s, kept awake by ${obstacles}`)
    }
  }

  /** No replica of a tenant may take more than twice its first size, beside what was written. */
  checkBytes(): void {
    const { nodes, tenants, journal, evicts } = this.#operator
    for (const { name } of tenants.all) {
      const bytes = Math.max(...nodes.names.map((node) => this.#bytesOf(node, name)))
      const first = this.#firstBytes.get(name) ?? bytes
      this.#firstBytes.set(name, first)
      journal.write('costs', `${name} takes ${bytes} bytes`)
      // Where nodes evict, the checks themselves wake a tenant too often for `growthBytesMax`.
      const counts = nodes.names.map((node) => closingCountOn(nodes.machine(node), name))
      const wakeCount = evicts ? Math.max(...counts) : 0
      if (bytes > 2 * first + growthBytesMax + wakeBytes * wakeCount)
        this.#fail(`the idle ${name} takes ${bytes} bytes, and at first took ${first}`)
    }
  }

  /** Whether some node lacks the descriptors to open all its tenants, beside what it has open now. */
  lacksDescriptors(): boolean {
    const { nodes, program, tenants } = this.#operator
    return [...program.resourcesOn(nodes.names)].some(([node, { descriptors }]) => {
      const open = program.statusesOn([node]).map(({ partition }) => partition)
      const closed = tenants.all.filter(
        ({ name }) => !open.includes(name) && this.#bytesOf(node, name) > 0,
      )
      // A lock, three files of the log, and a database file.
      const count = closed.reduce((sum, { isDatabase }) => sum + (isDatabase ? 5 : 4), 0)
      return descriptors.length + count > nodes.machine(node).descriptorsMax
    })
  }

  /** The steps have changed the nodes and partitions, so the level is that of the same cluster after a restart. No client may run.
   *  @param rest waits until the cluster has converged, and its idle partitions have closed.
   *  @param databases these must close too, once the read-only transactions that the clients have abandoned have expired.
   *  @param applications these must keep running, and pause for each sample. */
  async checkLeaks(
    rest: () => Promise<void>,
    databases: readonly string[],
    applications: Applications | null,
  ): Promise<void> {
    const { nodes, journal, program } = this.#operator
    const lingerMs = program.becomesDatabase ? snapshotIdleMs : callMs
    // The pause before the sample is a part of this time.
    const pauseMs = applications === null ? 0 : afterWriteMs
    await Promise.all([rest(), sleep(lingerMs - pauseMs)])
    await this.checkClosing(databases)
    const used = await this.#sampleWithout(applications)
    await Promise.all(nodes.names.map((name) => nodes.restart(name)))
    await this.#openOneDatabase()
    await rest()
    await this.checkClosing(databases)
    const fresh = await this.#sampleWithout(applications)
    // A restart may bring another format, for whose conversion each database closes its file once.
    for (const [kind, count] of await this.#sample())
      if (kind.endsWith('/state.db') && (fresh.get(kind) ?? 0) === 0) fresh.set(kind, count)
    journal.write('costs', `used: ${[...used].join(' ')}\nfresh: ${[...fresh].join(' ')}`)
    for (const [kind, count] of used) {
      const spare =
        kind === 'timers' ? spareTimers * nodes.names.length : Number(openedOnDemand.test(kind))
      const level = fresh.get(kind) ?? 0
      if (count > level + spare)
        this.#fail(`a leak of ${kind}: ${count} are kept, and ${level} after a restart`)
    }
  }

  /** A node starts the periodic tasks of its databases when it opens the first one, and a crowd of tenants is not woken to converge. */
  async #openOneDatabase(): Promise<void> {
    const { tenants, traffic } = this.#operator
    const tenant = tenants.all.find(({ isDatabase }) => isDatabase)
    if (!tenants.isCrowded || tenant === undefined) return
    await this.#operator.converge()
    await using client = await traffic.connect()
    await tenants.verify(client, tenant, false)
  }

  /** Applications write at random times, so one sample would count the timers of a write and the other would not. */
  #sampleWithout(applications: Applications | null): Promise<Level> {
    if (applications === null) return this.#sample()
    return applications.whilePaused(async () => {
      await sleep(afterWriteMs)
      return this.#sample()
    })
  }

  /** The lowest counts over a while: periodic work comes and goes, and a leak stays. */
  async #sample(): Promise<Level> {
    const { program, nodes } = this.#operator
    let lowest: Level | undefined
    for (let left = sampleCount; left > 0;) {
      await sleep(100)
      const all = program.resourcesOn(nodes.names)
      // A standby may have ended its process.
      if (all.size < nodes.names.length) continue
      left -= 1
      const now = levelOf(all)
      lowest ??= now
      for (const [kind, count] of lowest) lowest.set(kind, Math.min(count, now.get(kind) ?? 0))
    }
    return lowest!
  }

  #bytesOf(node: string, partition: string): number {
    const { nodes } = this.#operator
    const { world } = nodes.machine(node)
    return nodes
      .directoriesOf(node, partition)
      .reduce((sum, directory) => sum + (find(world, directory)?.usedBytes ?? 0), 0)
  }
}

function levelOf(resourcesByNode: ReadonlyMap<string, Resources>): Level {
  const level: Level = new Map()
  const add = (kind: string, count: number): Level =>
    level.set(kind, (level.get(kind) ?? 0) + count)
  for (const [node, { timerCount, descriptors }] of resourcesByNode) {
    add('timers', timerCount)
    for (const target of descriptors) add(`${node}: ${target}`, 1)
  }
  return level
}
