import type { Journal } from './journal.js'
import type {
  AgentPlan,
  KeyPlacement,
  Message,
  NodeRecord,
  Parked,
  Refusal,
  Signal,
  Wanted,
} from './types.js'

/** The feature gate of format 2. */
export const instancesGate = 'caxton-instances'
/** The feature gate of format 3. */
export const invocationsGate = 'caxton-invocations'
/** The feature gate of format 4. */
export const recordsGate = 'caxton-records'
/** The feature gate of format 5. */
export const outcomesGate = 'caxton-outcomes'
/** The feature gate of format 6. */
export const causesGate = 'caxton-causes'
/** The feature gate of format 7. */
export const portableTurnsGate = 'caxton-portable-turns'
/** The feature gate of format 8. */
export const stableKeysGate = 'caxton-stable-keys'

/** The rules under which a command is applied; entries without it keep the rules under which they were written. Format 2 has keys,
 *  ids per receiver, the table of timers, journals that outlast a failure, and refuses ask cycles and the agents of other apps.
 *  Format 3 has journals that only grow, signals and cancellation, and keeps the deployment of a running turn.
 *  Format 4 has a record for each invocation, derived seeds, and interruptions. Its rules hold from the command `start-records` on.
 *  Format 5 keeps cancelled turns that had an effect, limits dead letters by key, and lets those of a `FinalError` expire.
 *  Format 6 notes the key that has caused an invocation, and charges it for the dead letter.
 *  Format 7 records the time zone of a turn, the source map of a script, and the whole declaration of a tool.
 *  Format 8 leaves two further kinds of time out of idempotency keys. */
export type Format = 2 | 3 | 4 | 5 | 6 | 7 | 8 | undefined

export const isAtLeast = (format: Format, wanted: NonNullable<Format>): boolean =>
  format !== undefined && format >= wanted

/** Chooses dead letters. `app` and `id` need format 4. */
export interface LetterFilter {
  readonly conversation: string | null
  readonly since: number
  readonly app?: string | undefined
  readonly id?: string | undefined
}

/** One key of an agent's state: its text, or null when it is removed. */
export type StateChange = readonly [key: string, value: string | null]

/** What one turn of an agent did. It takes effect as a whole or not at all. */
export interface Turn {
  readonly kind: 'turn'
  readonly at: number
  readonly format?: Format
  readonly agent: string
  readonly key?: string | undefined
  readonly epoch: number
  /** One more than the turns before it. */
  readonly sequence: number
  /** Names a line of turns that were computed one upon the other. A node that starts over begins another run, so that none of its turns
   *  is committed behind a predecessor of the right number that it was not computed upon. */
  readonly run?: string | undefined
  /** In the first turn of a run: the run of the turn before. */
  readonly follows?: string | undefined
  /** The message that it handled. */
  readonly message: string
  readonly node: string
  /** How long it took, ms. */
  readonly tookMs: number
  readonly state: readonly StateChange[]
  readonly sends: readonly Message[]
  /** Present: the turn failed, changed nothing, and its message is tried again or becomes a dead letter. */
  readonly error?: string | undefined
  /** Of a failed turn: the steps that leave the journal, so that the next try repeats them. */
  readonly forget?: readonly string[] | undefined
  /** Of a failed turn: it is not tried again. */
  readonly isFinal?: true | undefined
  /** Of its random numbers, for `replay`. */
  readonly seed?: string | undefined
  /** Timers that it cancels before it sets its own. */
  readonly cancels?: readonly string[] | undefined
  /** What the handler returned to a sender that did not ask. Since format 4. */
  readonly result?: unknown
  /** The clock with which a turn with a journal began. Since format 4, where all runs have the same seed. */
  readonly startedAt?: number | undefined
  /** The time zone in which the turn ran, for `replay`. Since format 7. */
  readonly timeZone?: string | undefined
}

/** A command about one invocation. */
interface InvocationCommand {
  readonly format: 3
  /** Of the instance. */
  readonly address: string
  readonly message: string
}

/** Everything that changes the replicated state. `at` is the proposer's clock. */
export type Command =
  | {
      readonly kind: 'send'
      readonly at: number
      readonly format?: Format
      readonly messages: readonly Message[]
    }
  /** Messages from an outbox. Their senders were told that they are accepted, so no limit refuses them. */
  | {
      readonly kind: 'replay'
      readonly at: number
      readonly format?: Format
      readonly messages: readonly Message[]
    }
  | Turn
  /** What the world answered to an agent in the middle of a turn, kept until the turn is committed. */
  | {
      readonly kind: 'answer'
      readonly at: number
      /** The address of the instance. */
      readonly agent: string
      readonly message: string
      /** Of the turn that asked. */
      readonly sequence: number
      readonly key: string
      readonly value: string
    }
  /** Appends to the journal of the turn with this sequence number. */
  | (InvocationCommand & {
      readonly kind: 'record'
      readonly sequence: number
      readonly epoch: number
      readonly node: string
      readonly entries: Journal
    })
  | (InvocationCommand & Parked & { readonly kind: 'park'; readonly sequence: number })
  | (InvocationCommand & { readonly kind: 'signal'; readonly signal: Signal })
  /** With `force`, the turn gets no chance to compensate. */
  | (InvocationCommand & { readonly kind: 'cancel'; readonly at: number; readonly force: boolean })
  /** Moves the timers of an instance that are due into its mailbox. Only format 2 makes such timers. */
  | { readonly kind: 'fire'; readonly at: number; readonly address: string }
  | {
      readonly kind: 'deploy'
      readonly at: number
      readonly format?: Format
      /** Agents of other apps may be replaced. */
      readonly takeOver?: boolean
      readonly agents: readonly (AgentPlan & { readonly id: string })[]
    }
  /** In format 2, `name/key` removes one instance. */
  | {
      readonly kind: 'remove'
      readonly at: number
      readonly format?: Format
      readonly agents: readonly string[]
    }
  | {
      readonly kind: 'want'
      readonly at: number
      readonly agents: readonly string[]
      readonly wanted: Wanted
    }
  | { readonly kind: 'place'; readonly at: number; readonly moves: readonly Move[] }
  /** Each placement is taken if it is the next revision. */
  | {
      readonly kind: 'spread'
      readonly format: 3
      readonly placements: readonly (readonly [agent: string, placement: KeyPlacement])[]
    }
  | { readonly kind: 'node'; readonly at: number; readonly node: NodeRecord }
  | {
      readonly kind: 'fence'
      readonly at: number
      readonly node: string
      readonly fence: NodeRecord['fence'] | 'gone'
      /** With `gone`: its ids in the log, which nobody dials again. */
      readonly replicas?: readonly number[]
    }
  /** An operator's decision under a name: brakes, the upgrade plan, the catalog of backups. `null` removes it. */
  | {
      readonly kind: 'set'
      readonly at: number
      readonly key: string
      readonly value: unknown
      /** Only when the present value has this `revision`. */
      readonly revision?: number
    }
  /** Takes dead letters back into their mailboxes. */
  | (LetterFilter & { readonly kind: 'revive'; readonly at: number; readonly format?: Format })
  /** Gives dead letters up. */
  | (LetterFilter & { readonly kind: 'discard'; readonly at: number; readonly format: 4 })
  /** Moves the state to format 4. Only the first one has an effect. */
  | {
      readonly kind: 'start-records'
      readonly at: number
      readonly format: 4
      readonly secret: string
    }
  /** Replaces the whole state with a saved one that was stored as code before; once for each `id`. */
  | { readonly kind: 'restore'; readonly at: number; readonly sha256: string; readonly id?: string }
  | Piece
  /** Changes nothing; every node notes the digest of its state at this entry. */
  | { readonly kind: 'digest'; readonly at: number }

/** A part of a command that is too large for one entry. The command takes effect with the piece that completes it. */
export interface Piece {
  readonly kind: 'piece'
  readonly id: string
  readonly position: number
  readonly count: number
  readonly text: string
}

/** An agent goes to a node, if it still is where the planner saw it. */
export interface Move {
  readonly agent: string
  readonly epoch: number
  readonly to: string | null
}

/** What a command is answered with. */
export type Answer =
  | { readonly kind: 'sent'; readonly refused: readonly (Refusal | null)[] }
  | {
      readonly kind: 'turned'
      readonly verdict: 'committed' | 'stale' | 'early' | 'queue-full'
      /** The agent whose mailbox is full. */
      readonly full?: string
    }
  | { readonly kind: 'done'; readonly count: number }
  /** Other pieces are still to come. */
  | { readonly kind: 'incomplete' }

/** A piece of code on its way into the replicated state: larger files travel in several. */
export interface CodePart {
  readonly sha256: string
  readonly offset: number
  readonly totalBytes: number
  readonly bytes: Uint8Array
}
