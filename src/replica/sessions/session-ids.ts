/** Session ids that are valid in one history only. Clients of earlier releases send nothing but the id, so the id itself must keep
 *  them out of another history's sessions (docs/reference/entry-format.md, "Session ids"). */
import { originalEpoch } from '../../base/history.js'
import { asIndex } from '../../base/ids.js'
import type { LogIndex } from '../../base/ids.js'
import type { ReplicaOptions } from '../replica-options.js'
import type { StateMachine } from '../../apply/state-machine.js'

/** Ids from here up are random; those below are log indexes. */
const randomIdMin = 2 ** 52
/** 2^52 divided by the golden ratio, made odd: it spreads neighbouring epochs over the whole range. */
const epochFactor = 2_783_377_641_436_327n

type Options = Pick<ReplicaOptions<StateMachine>, 'history' | 'usesHistories' | 'random'>

/** Chooses the ids of the session table, and translates between them and the ids that callers hold. */
export class SessionIds {
  readonly #options: Options
  #epoch = originalEpoch
  #offset = 0

  constructor(options: Options) {
    this.#options = options
  }

  /** The id for a new session, which a partition of the same name is unlikely to have used. Undefined: the index of its entry.
   *  Only `_control` creates partitions again, and only it knows whether every node can read such an entry. */
  choose(): LogIndex | undefined {
    const { history, usesHistories, random } = this.#options
    if ((history?.().created ?? 0) === 0 || usesHistories?.() !== true) return undefined
    return asIndex(randomIdMin + (random.nextUint32() >>> 12) * 2 ** 32 + random.nextUint32())
  }

  /** The id that a caller gets. It depends on the epoch, because sessions in the table survive a rollback. */
  external(id: LogIndex): LogIndex {
    return rotate(id, this.#currentOffset())
  }

  /** The inverse of `external`. An id of another epoch becomes one that the table does not hold. */
  internal(id: LogIndex): LogIndex {
    const offset = this.#currentOffset()
    return offset === 0 ? id : rotate(id, randomIdMin - offset)
  }

  #currentOffset(): number {
    // A leader of an earlier release would not understand the id.
    if (this.#options.usesHistories?.() === false) return 0
    const epoch = Math.max(this.#options.history?.().epoch ?? 0, originalEpoch)
    if (epoch !== this.#epoch) {
      this.#epoch = epoch
      this.#offset = Number(BigInt.asUintN(52, BigInt(epoch - originalEpoch) * epochFactor))
    }
    return this.#offset
  }
}

/** Adds to the low 52 bits, with wrap-around. */
function rotate(id: LogIndex, offset: number): LogIndex {
  const low = id % randomIdMin
  return asIndex(id - low + ((low + offset) % randomIdMin))
}
