import { integerBetween, SeededRandom } from '../../../src/base/random.js'
import type { ControlChange } from '../../../src/control-plane/control-command.js'
import { expect } from '../checkers/checker.js'
import type { CreateDisk } from '../disk.js'
import { Nemesis } from '../nemesis.js'
import { inMemory, livenessSteps } from '../run-seed.js'
import type { RunOptions, SeedReport } from '../run-seed.js'
import { Trace } from '../trace.js'
import type { EventCounts } from './events.js'
import { partitionName, PlacedCluster } from './placed-cluster.js'

const faultSteps = 800

/** Runs one cluster with a control plane from one seed. Its partition is moved, frozen and thawed under all faults; then it has to
 *  elect a leader and serve without `_control`; then it has to arrive where it is wanted. */
export async function runPlacement(
  seed: number,
  { keepsTrace = false, createDisk = inMemory }: RunOptions = {},
): Promise<SeedReport> {
  const trace = new Trace(keepsTrace)
  const run = new PlacementRun(new SeededRandom(seed), trace, createDisk)
  const failure = await run.play().then(() => null, String)
  const { control, data, faults, events, workload } = run.cluster
  await control.close()
  await data.close()
  const operations = workload.clients.flatMap(({ history }) => history).length
  const { step: steps, text: traceText } = trace
  return { faults, events, steps, operations, digest: trace.digest(), traceText, failure }
}

class PlacementRun {
  readonly cluster: PlacedCluster
  readonly #random: SeededRandom
  readonly #trace: Trace

  constructor(random: SeededRandom, trace: Trace, createDisk: CreateDisk) {
    this.#random = random
    this.#trace = trace
    this.cluster = new PlacedCluster(random, trace, createDisk)
  }

  async play(): Promise<void> {
    const { workload } = this.cluster
    await this.#begin()
    await this.#underFaults()
    await this.#withoutControl()
    await this.#settle()
    await this.#restartAll()
    for (const client of workload.clients) client.leave()
    workload.checkHistory()
  }

  async #begin(): Promise<void> {
    const { hosts, data, beginning } = this.cluster
    for (const host of hosts) await host.start()
    await this.#until('the partition is created', () => {
      if (this.#trace.step % 20 === 0) for (const change of beginning) this.#ask(change)
      return data.voters.every((id) => data.node(id).isUp)
    })
  }

  async #underFaults(): Promise<void> {
    const { control, data, faults, hosts } = this.cluster
    const common = { random: this.#random, trace: this.#trace, faults, rotCount: 0 }
    const nemeses = [control, data].map((cluster) => new Nemesis({ ...common, cluster }))
    // A move takes both partitions a while: each has calm spells, in which it gets on.
    for (let spell = 0; spell < faultSteps / 100; spell++) {
      const active = nemeses.filter(() => this.#isOneIn(2))
      for (const nemesis of nemeses)
        if (!active.includes(nemesis) && spell > 0) await nemesis.relent()
      this.#setControl({ isLost: this.#isOneIn(6) })
      for (let step = 0; step < 100; step++) {
        for (const nemesis of active) await nemesis.act()
        await this.#crashOrRestart()
        this.#operate()
        await this.cluster.step({ more: true })
      }
    }
    for (const host of hosts) if (!host.isUp) await host.start()
    for (const nemesis of nemeses) await nemesis.heal()
  }

  async #crashOrRestart(): Promise<void> {
    for (const host of this.cluster.hosts) {
      if (host.isUp && this.#isOneIn(host.isKeeping ? 10 : 1_000)) host.crash()
      else if (!host.isUp && this.#isOneIn(20)) await host.start()
    }
  }

  /** An operator who does not wait for one move before asking for the next. */
  #operate(): void {
    const { freezer, partition } = this.cluster
    if (this.#isOneIn(freezer.isThawed ? 150 : 20)) freezer.advance()
    if (partition === undefined || !this.#isOneIn(30)) return
    const { members } = partition
    const from = members[integerBetween(this.#random, 0, members.length - 1)] ?? ''
    const to = `n${integerBetween(this.#random, 1, this.cluster.hosts.length)}`
    if (this.#isOneIn(10)) {
      this.#ask({ kind: 'set-node-state', node: from, state: 'drained' }, 'nodeDrained')
    } else {
      this.#ask({ kind: 'set-node-state', node: to, state: 'active' })
      this.#ask({ kind: 'move-partition', name: partitionName, from, to }, 'partitionMoved')
    }
  }

  /** Wherever a move stands: the leader's node dies and comes back, and every client is served in a newer term. */
  async #withoutControl(): Promise<void> {
    const { data, freezer, workload, events } = this.cluster
    this.#setControl({ isLost: true })
    await this.#until('a thaw without _control', () => {
      if (!freezer.isThawed && this.#trace.step % 10 === 0) freezer.advance()
      return freezer.isThawed && data.leader() !== undefined
    })
    const host = this.cluster.host(data.leader()?.id ?? 1)
    host.crash()
    await host.start()
    const sinceNs = this.#trace.nowNs()
    const isServed = (): boolean =>
      workload.clients.every(({ history }) =>
        history.some(({ callNs, outcome }) => callNs > sinceNs && outcome === 'ok'),
      )
    if (await this.#until('service without _control', isServed, { more: true }))
      events.electedWithoutControl += 1
  }

  async #settle(): Promise<void> {
    const { data, control, controlRepairs, workload, events } = this.cluster
    this.#setControl({ isLost: false })
    const isAsWanted = (): boolean =>
      new Set(this.cluster.places).size === 1 && data.isSettled() && control.isSettled()
    await this.#until('the partition is where it is wanted', () => {
      controlRepairs.bringBack()
      return workload.isIdle && (isAsWanted() || controlRepairs.isImpossible)
    })
    if (isAsWanted()) events.settledAsWanted += 1
  }

  /** The last move ended while nothing was written. */
  async #restartAll(): Promise<void> {
    const { hosts, data } = this.cluster
    for (const host of hosts) host.crash()
    for (const host of hosts) await host.start()
    await this.#until('a leader after a restart of all', () => data.leader() !== undefined)
  }

  /** @returns false when rot has taken the majority of the partition: what is left is right, and stands still. */
  async #until(what: string, holds: () => boolean, clients = { more: false }): Promise<boolean> {
    for (let waited = 0; !holds(); waited++) {
      if (this.cluster.dataRepairs.isImpossible) return false
      expect(waited < livenessSteps, what, { places: this.cluster.places })
      // A replica that starts has a slow machine again.
      const { control, data } = this.cluster
      for (const { machine } of [...control.nodes, ...data.nodes]) machine.calm()
      await this.cluster.step(clients)
    }
    return true
  }

  #setControl({ isLost }: { readonly isLost: boolean }): void {
    if (isLost) this.cluster.events.controlLost += 1
    else if (this.cluster.isControlLost) this.cluster.control.network.heal()
    this.cluster.isControlLost = isLost
  }

  #ask(change: ControlChange, event?: keyof EventCounts): void {
    this.cluster.decide(change).then(
      () => event && (this.cluster.events[event] += 1),
      () => undefined,
    )
  }

  #isOneIn(count: number): boolean {
    return integerBetween(this.#random, 1, count) === 1
  }
}
