import type { Applier } from '../../apply/applier.js'
import { flushState, pinState } from '../../apply/pinned-state.js'
import type { Pinning } from '../../apply/pinned-state.js'
import type { SnapshotMoment, StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import type { AppliedState } from '../../raft/core-options.js'
import type { SnapshotDescription } from '../../raft/snapshot-description.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import { assertCapturable, captureMachine } from './capture-machine.js'
import { encodeReplicaState } from './replica-state.js'
import type { ReplicaState } from './replica-state.js'
import type { StreamedCopy } from './state-copies.js'
import { unlessAborted } from './unless-aborted.js'

/** What a capture needs of the replica. */
export interface CapturePorts {
  /** Runs between two batches; the next one waits until the promise has settled. */
  betweenBatches<Value>(
    take: (machine: StateMachine, appliedIndex: LogIndex) => Promise<Value>,
  ): Promise<Value>
  /** What the core knows at the applied index. */
  describeApplied(): AppliedState
  /** Resolves when an entry is on stable storage here. */
  whenDurable(index: LogIndex): Promise<void>
  /** The snapshot is durable: followers may be sent it. */
  noteSnapshot(snapshot: SnapshotDescription): void
  /** Whether the log waits for space. */
  isLogFull(): boolean
  /** Whether a snapshot may leave the state in the machine's own files. */
  maySync?(): boolean
}

interface CaptureParts {
  readonly store: SnapshotStore
  readonly machine: StateMachine
  readonly applier: Applier
  readonly log: ReplicaLog
  /** Whether the snapshot must hold the machine's state, instead of leaving it in the machine's files. */
  readonly isCopyWanted: () => boolean
  /** @returns a function that counts the bytes of this step. */
  readonly progressOf: (step: string) => (bytes: number) => void
}

/** Captures the state of a replica at one index: for a stored snapshot, or for a copy that is streamed. */
export class StateCapture {
  readonly #parts: CaptureParts
  readonly #ports: CapturePorts
  #capturing: Promise<unknown> | null = null

  constructor(parts: CaptureParts, ports: CapturePorts) {
    this.#parts = parts
    this.#ports = ports
  }

  /** Settles when the machine has given the first piece of the latest snapshot. */
  get capturing(): Promise<unknown> | null {
    return this.#capturing
  }

  /** Stores a snapshot of the state as it is between the next two batches. */
  async take(signal: AbortSignal): Promise<void> {
    const { machine, store, progressOf } = this.#parts
    const abort = new AbortController()
    const ended = AbortSignal.any([signal, abort.signal])
    try {
      const captured = this.#ports.betweenBatches((paused, index) => {
        ended.throwIfAborted()
        const capturing = this.#capture(paused, { index, signal: ended })
        this.#capturing = capturing
        return capturing
      })
      // An installation lets no batch end before it, and waits for this.
      const moment = await unlessAborted(captured, signal)
      const { snapshot } = moment.applied
      // An entry may be applied before it is durable here, but a snapshot that counts must not be ahead of its log.
      await this.#ports.whenDurable(snapshot.index)
      const flushed = moment.machineState === null && (machine as Pinning)[flushState]?.()
      if (flushed instanceof Promise) await unlessAborted(flushed, signal)
      const onVerified = progressOf('reading the snapshot back')
      await store.take({ ...snapshot, ...moment }, { signal, onVerified })
      this.#ports.noteSnapshot(snapshot)
    } finally {
      abort.abort()
    }
  }

  /** @returns null if the machine cannot pin its state. */
  async stream(signal: AbortSignal): Promise<StreamedCopy | null> {
    const captured = this.#ports.betweenBatches((machine, index) => {
      signal.throwIfAborted()
      const moment = this.#describe(machine, { index, signal })
      const pinned = (machine as Pinning)[pinState]?.({ index, signal }) ?? null
      return Promise.resolve({ ...moment, pinned })
    })
    const { applied, replicaState, pinned } = await unlessAborted(captured, signal)
    if (pinned === null) return null
    await pinned.verify()
    const snapshot = await this.#parts.store.stream({
      ...applied.snapshot,
      replicaState: Buffer.concat([...replicaState]),
      readMachineState: (offset, byteCount) => pinned.read(offset, byteCount),
    })
    return { snapshot, pinned }
  }

  /** Everything that must be of one moment. */
  async #capture(machine: StateMachine, at: SnapshotMoment) {
    const { store, isCopyWanted, progressOf } = this.#parts
    const moment = this.#describe(machine, at)
    const { isDamaged, newest } = store
    // Only another copy can succeed a copy of the same entry.
    const replacesCopy = isDamaged && newest?.hasMachineState === true && newest.index === at.index
    const machineState = await captureMachine(machine, at, {
      maySync: !isCopyWanted() && !replacesCopy && this.#ports.maySync?.() === true,
      onPiece: progressOf('writing the snapshot'),
    })
    return { ...moment, machineState }
  }

  /** The replica's own part of a snapshot. */
  #describe(machine: StateMachine, at: SnapshotMoment) {
    const { log, applier } = this.#parts
    assertCapturable(machine, at)
    if (this.#ports.isLogFull() && at.index > log.status().durableIndex) throw aheadOfLog()
    const applied = this.#ports.describeApplied()
    const { sessions, skipped, fence } = applier
    const state = {
      configuration: applied.snapshot.configuration,
      former: applied.former,
      skipped: skipped.list(),
      fence,
      sessions: sessions.records(),
    }
    return { applied, replicaState: encoded(state) }
  }
}

/** A long session table takes a while to encode: the state machine goes on before. */
function* encoded(state: ReplicaState): Generator<Uint8Array, void, undefined> {
  yield* encodeReplicaState(state)
}

const aheadOfLog = (): ClustorError =>
  new ClustorError(
    'ERR_DISK_FULL',
    'the state machine has applied entries that the full disk did not take, and a snapshot must not be ahead of its log: make space, or restart this node',
  )
