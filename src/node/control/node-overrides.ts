import { randomUUID } from 'node:crypto'

import { ClustorError } from '../../base/errors.js'
import { singleFlight } from '../../base/single-flight.js'
import type { NodeConfig } from '../../config/node-config.js'
import { isRisky, readOverrideName } from '../../config/overridable.js'
import type { OverrideName, OverrideValue } from '../../config/overridable.js'
import {
  changeOverrides,
  decidingOverride,
  hasExpired,
  isSameScope,
} from '../../control-plane/overrides.js'
import type { Override, OverrideChange, OverrideScope } from '../../control-plane/overrides.js'
import type { Replica } from '../../replica/replica.js'
import type { Tuning } from '../../replica/tuning.js'
import { controlState } from '../../telemetry/control-age.js'
import type { LeveledLogger } from '../../telemetry/log-level.js'
import { readText } from '../../transport/wire/control-codec.js'
import type { PartitionEvents } from '../partitions/host-ports.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { isInternal } from '../common/partition-settings.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'
import type { Authority } from './authority.js'
import { controlPartition } from './control-plane.js'
import type { ControlPlane } from './control-plane.js'

export interface NodeOverridesPorts {
  readonly config: NodeConfig
  readonly host: PartitionHost
  readonly events: PartitionEvents
  readonly authority: Authority
  readonly control: () => ControlPlane | null
  readonly logger: LeveledLogger | undefined
  readonly tasks: TaskGroup
}

/** A change that is in force here, and that `_control` does not have yet. */
interface Unrecorded {
  readonly scope: OverrideScope
  readonly change: OverrideChange
  readonly atMs: number
}

const refreshMs = 250
const recordTimeoutMs = 2_000

/** Puts the override ledger and the fallback to strict into force on one node. */
export class NodeOverrides {
  readonly #ports: NodeOverridesPorts
  readonly #process = randomUUID()
  readonly #configured: Tuning
  readonly #tunings = new WeakMap<Replica, Tuning>()
  #unrecorded: readonly Unrecorded[] = []
  /** Brings `_control` up to date with this node. */
  readonly #record = singleFlight(() => this.#recordAll())
  #inForce: readonly Override[] = []
  #isInFallback = false
  /** A restarted node cannot tell the age of its copy of `_control` until it has heard from a leader. */
  #hasHeardLeader = false

  constructor(ports: NodeOverridesPorts) {
    const { durability, admissionMs, proposalQueueMax, snapshotBytesPerSecondMax } =
      ports.config.options
    this.#ports = ports
    this.#configured = {
      ...{ durability, admissionMs, proposalQueueMax, snapshotBytesPerSecondMax },
      ...{ snapshotsPausedFor: null, isLeaseSuspended: false },
    }
    ports.events.on('opened', (partition) => this.#tune(partition as Replica))
    ports.tasks.every('apply overrides', refreshMs, () => this.refresh())
    ports.tasks.every('record overrides', refreshMs, this.#record)
    ports.tasks.signal.addEventListener('abort', () => ports.logger?.override(null))
  }

  /** Whether this node's copy of `_control` has expired. */
  get isInFallback(): boolean {
    return this.#isInFallback
  }

  /** Those that apply on this node. */
  get inForce(): readonly Override[] {
    return this.#inForce
  }

  /** Those of all nodes that have not ended. */
  list(): readonly Override[] {
    const nowMs = Date.now()
    const recorded = this.#ports.authority.currentState?.overrides ?? []
    return this.#unrecorded
      .reduce((ledger, { change, atMs }) => changeOverrides(ledger, change, atMs), recorded)
      .filter((each) => !hasExpired(each, nowMs) && !this.#isOfEarlierProcess(each))
  }

  tuningOf(partition: string): Tuning {
    const configured = this.#configured
    const find = (name: OverrideName): Override | undefined =>
      // A limit that keeps `_control` from deciding could not be cleared.
      isInternal(partition) ? undefined : this.#deciding(name, partition)
    const numberOf = (name: OverrideName & keyof Tuning): number =>
      Number(find(name)?.value ?? configured[name])
    const durability = find('durability')?.value ?? configured.durability
    const snapshots = find('snapshots')
    return {
      durability: durability === 'group' && !this.#isInFallback ? 'group' : 'strict',
      admissionMs: numberOf('admissionMs'),
      proposalQueueMax: numberOf('proposalQueueMax'),
      snapshotBytesPerSecondMax: numberOf('snapshotBytesPerSecondMax'),
      snapshotsPausedFor: snapshots?.value === 'paused' ? snapshots.reason : null,
      isLeaseSuspended: this.#isInFallback,
    }
  }

  /** Overrides a setting of one replica until this process ends. That needs no quorum: `_control` records it as soon as it can.
   *  @param value null ends the override. */
  async setUntilRestart(
    name: OverrideName,
    value: OverrideValue | null,
    { partition, author, reason }: Record<'partition' | 'author' | 'reason', string>,
  ): Promise<void> {
    const scope = { name, node: this.#ports.config.nodeId, partition }
    const line = reason.replaceAll(/\p{Cc}/gu, ' ')
    const own = { ...scope, author, reason: line, process: this.#process }
    const change: OverrideChange =
      value === null
        ? { what: 'clear', scope }
        : { what: 'set', override: { ...own, value }, forMs: null }
    const others = this.#unrecorded.filter((each) => !isSameScope(each.scope, scope))
    this.#unrecorded = [...others, { scope, change, atMs: Date.now() }]
    this.refresh()
    if (this.#controlStatus()?.leader === null) return
    // The first run may have begun before this change. After a failure the task tries again.
    await Promise.allSettled([this.#record()])
    if (this.#unrecorded.length > 0) await Promise.allSettled([this.#record()])
  }

  peerHandlers(): PeerHandlers {
    return {
      /** Ends what `setUntilRestart` has set, in a cluster that has no ledger. */
      'end-override': async (request) => {
        const name = readOverrideName(readText(request, 'name'))
        const partition = readText(request, 'partition')
        const scope = { name, node: this.#ports.config.nodeId, partition }
        const own = this.list().find((each) => isSameScope(each, scope))
        if (own !== undefined) await this.setUntilRestart(name, null, { ...own, partition })
        return { hasEnded: own !== undefined }
      },
    }
  }

  /** Looks at the ledger, the clock and the age of `_control`, and changes what differs. */
  refresh(): void {
    const { config, host, logger } = this.#ports
    const leader = this.#controlStatus()?.leader ?? null
    const leaderlessMs = host.supervisor.leaderlessMs(controlPartition)
    this.#hasHeardLeader ||= leader !== null
    const isInFallback = controlState(leaderlessMs).state === 'Expired'
    const mayRelax = (each: Override): boolean =>
      !isInFallback && (this.#hasHeardLeader || each.process === this.#process)
    const inForce = this.list()
      .filter(({ node }) => node === null || node === config.nodeId)
      .filter((each) => !isRisky(each.name, each.value) || mayRelax(each))
    const isSame = JSON.stringify(inForce) === JSON.stringify(this.#inForce)
    if (isSame && isInFallback === this.#isInFallback) return
    if (isInFallback !== this.#isInFallback) logger?.warn({}, fallbackText(isInFallback))
    this.#inForce = inForce
    this.#isInFallback = isInFallback
    const level = this.#deciding('logLevel', null)?.value
    logger?.override(level === undefined ? null : String(level))
    for (const replica of host.all()) this.#tune(replica)
  }

  #deciding(name: OverrideName, partition: string | null): Override | undefined {
    return decidingOverride(this.#inForce, { name, node: this.#ports.config.nodeId, partition })
  }

  #tune(replica: Replica): void {
    const tuning = this.tuningOf(replica.name)
    replica.retune(this.#tunings.get(replica) ?? this.#configured, tuning)
    this.#tunings.set(replica, tuning)
  }

  #controlStatus(): ReturnType<Replica['status']> | undefined {
    return this.#ports.host.get(controlPartition)?.status()
  }

  #isOfEarlierProcess({ node, process = this.#process }: Override): boolean {
    return node === this.#ports.config.nodeId && process !== this.#process
  }

  async #recordAll(): Promise<void> {
    const control = this.#ports.control()
    if (
      control === null ||
      this.#ports.authority.currentState?.gates.includes('overrides') !== true
    )
      return
    for (const each of this.#unrecorded) {
      await decide(control, each.change)
      if (await control.hearsAll())
        this.#unrecorded = this.#unrecorded.filter((one) => one !== each)
    }
    const ledger = control.state.overrides ?? []
    const stale = ledger.find((each) => this.#isOfEarlierProcess(each))
    if (stale !== undefined && this.#unrecorded.length === 0) {
      await decide(control, { what: 'clear', scope: stale })
    }
    const hasEnded = ledger.some((each) => hasExpired(each, Date.now()))
    if (hasEnded && this.#controlStatus()?.role === 'leader')
      await decide(control, { what: 'expire' })
  }
}

async function decide(control: ControlPlane, change: OverrideChange): Promise<void> {
  try {
    await control.decide({ kind: 'overrides', change }, { timeoutMs: recordTimeoutMs })
  } catch (error) {
    const wasCleared = error instanceof ClustorError && error.code === 'ERR_NOT_FOUND'
    if (!wasCleared) throw error
  }
}

const fallbackText = (isInFallback: boolean): string =>
  isInFallback
    ? 'the local copy of the control plane has expired: risky overrides and lease reads are suspended, and durability is strict'
    : 'the local copy of the control plane is fresh again: overrides, lease reads and the configured durability apply'
