/** The digest of a replica's state at an index that all replicas agree on (docs/explanation/divergence.md). */
import { createHash } from 'node:crypto'

import { encodeComparisonMark } from '../apply/command.js'
import { snapshotChunks } from '../apply/machine-output.js'
import type { SnapshotMoment, StateMachine } from '../apply/state-machine.js'
import { ClustorError } from '../base/errors.js'
import type { LogIndex } from '../base/ids.js'
import { isBytes } from '../base/values.js'
import { entryKinds } from '../raft/entry-range.js'
import { leaderChanged } from './loop/apply-pump.js'
import type { ReplicaLoop } from './loop/loop.js'
import type { Proposer } from './proposals/proposer.js'
import type { Snapshots } from './snapshots/snapshots.js'
import { asError } from './stop-errors.js'

interface DigestParts {
  readonly machine: StateMachine
  readonly loop: ReplicaLoop
  readonly proposer: Proposer
  readonly snapshots: () => Snapshots
  readonly term: () => number
}

interface Mark {
  readonly id: string
  readonly termMax: number
}

/** A digest that has begun: the machine may go on. Null for a machine that has opted out. */
type Begun = { readonly digest: Promise<string> } | null

/** Snapshots wait meanwhile, so a leader that never proposes the mark must not hold them up for long. */
const markMsMax = 30_000

export class StateDigests {
  readonly #parts: DigestParts
  #awaited: { readonly id: string; readonly digest: Promise<string | null> } | null = null
  #withdraw = new AbortController()
  #awaitsMark = false
  #reclaimCount = 0

  constructor(parts: DigestParts) {
    this.#parts = parts
  }

  /** Whether the machine has anything to compare. */
  get isSupported(): boolean {
    const { machine } = this.#parts
    return typeof machine.stateDigest === 'function' || machine.snapshot !== undefined
  }

  /** Resolves when this replica watches for the mark with this id, in place of any earlier one.
   *  @param termMax of the leader that will propose the mark. The wait ends with the first entry of a later term. */
  expect(id: string, termMax = Infinity): Promise<void> {
    this.#withdraw.abort(new ClustorError('ERR_ABORTED', 'a newer comparison has begun'))
    const { signal: withdrawn } = (this.#withdraw = new AbortController())
    // The replacement waits for a copy from the leader, which makes none while it waits for this answer.
    if (this.#parts.snapshots().isReplacingState) {
      return Promise.reject(new ClustorError('ERR_BUSY', 'its state is being replaced'))
    }
    return new Promise((resolve, reject) => {
      const digest = this.#parts.snapshots().exclusively((replaced) => {
        resolve()
        return this.#digestAtMark({ id, termMax }, AbortSignal.any([withdrawn, replaced]))
      })
      digest.catch(reject)
      this.#awaited = { id, digest }
    })
  }

  /** Waits for no mark while a snapshot frees space for a write, because the mark may be queued behind that write. */
  async yieldTo(reclaim: () => Promise<void>): Promise<void> {
    if (this.#awaitsMark) this.#withdraw.abort(freeingSpace())
    this.#reclaimCount += 1
    await reclaim().finally(() => (this.#reclaimCount -= 1))
  }

  /** Proposes the mark, on the leader. @returns its index. @throws as `propose`. */
  async mark(id: string): Promise<LogIndex> {
    try {
      return (await this.#parts.proposer.add(entryKinds.session, markOf(id), {})).index
    } catch (error) {
      this.#withdraw.abort(error)
      throw error
    }
  }

  /** @returns null if the machine has opted out. @throws why there is no digest. */
  async digest(id: string): Promise<string | null> {
    if (this.#awaited?.id === id) return this.#awaited.digest
    throw new ClustorError('ERR_ABORTED', 'the replica was reopened during the comparison')
  }

  async #digestAtMark(mark: Mark, signal: AbortSignal): Promise<string | null> {
    const ended = new AbortController()
    try {
      const at = AbortSignal.any([signal, ended.signal])
      return (await (await this.#beginAtMark(mark, at))?.digest) ?? null
    } finally {
      ended.abort()
    }
  }

  #beginAtMark({ id, termMax }: Mark, signal: AbortSignal): Promise<Begun> {
    const { loop, machine } = this.#parts
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      if (this.#reclaimCount > 0) throw freeingSpace()
      if (this.#parts.term() > termMax) throw leaderChanged()
      const stopWaiting = (): void => {
        this.#awaitsMark = false
        clearTimeout(deadline)
        signal.removeEventListener('abort', abort)
        loop.pauseAtMark(null)
      }
      const giveUp = (error: unknown): void => {
        stopWaiting()
        reject(asError(error))
      }
      const abort = (): void => giveUp(signal.reason)
      const deadline = setTimeout(() => giveUp(tooFarBehind()), markMsMax).unref()
      signal.addEventListener('abort', abort)
      const run = (index: LogIndex): Promise<void> => {
        stopWaiting()
        return beginDigest(machine, { index, signal }).then(resolve, reject)
      }
      this.#awaitsMark = true
      loop.pauseAtMark({ payload: markOf(id), termMax, run, reject: giveUp })
    })
  }
}

const markOf = (id: string): Uint8Array => encodeComparisonMark(Buffer.from(id, 'hex'))

async function beginDigest(machine: StateMachine, at: SnapshotMoment): Promise<Begun> {
  const given =
    typeof machine.stateDigest === 'function'
      ? await machine.stateDigest(at)
      : machine.snapshot?.(at)
  if (given === null) return null
  const hash = createHash('sha256')
  if (typeof given === 'string' || isBytes(given)) {
    return { digest: Promise.resolve(hash.update(given).digest('hex')) }
  }
  const chunks = snapshotChunks(given)
  const first = await chunks.next()
  const finish = async (): Promise<string> => {
    if (first.done !== true) hash.update(first.value)
    for await (const chunk of chunks) {
      at.signal.throwIfAborted()
      hash.update(chunk)
    }
    return hash.digest('hex')
  }
  return { digest: finish() }
}

const freeingSpace = (): ClustorError =>
  new ClustorError('ERR_BUSY', 'it had to free disk space for a large write first; compare again')

const tooFarBehind = (): ClustorError =>
  new ClustorError('ERR_TIMEOUT', 'the replica is too far behind the leader')
