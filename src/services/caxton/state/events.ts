import type { StateChange, Turn } from './commands.js'
import type { Journal } from './journal.js'
import type { CallAnswers, Message } from './types.js'

/** What became of the invocation. After `retried`, its message has another try. */
export type TurnOutcome = 'completed' | 'retried' | 'failed' | 'cancelled'

/** What an applied entry did, as the node that applied it hears of it. */
export type Happened =
  | {
      readonly kind: 'turn'
      readonly turn: Turn
      readonly message: Message
      /** What the changed keys held before, so that a turn can be looked at again. */
      readonly before: readonly StateChange[]
      /** What the world answered in the turn, by the key of the question. */
      readonly answers: CallAnswers | undefined
      readonly journal?: Journal | undefined
      /** The trace does not keep it. */
      readonly outcome?: TurnOutcome
    }
  | {
      readonly kind: 'mail' | 'timer' | 'invocation'
      readonly agent: string
      readonly key: string | undefined
    }
  | { readonly kind: 'answered'; readonly at: number; readonly message: Message }
  /** An invocation has ended with this result, whether or not its sender asked. */
  | { readonly kind: 'result'; readonly message: Message }
  | {
      readonly kind: 'dead'
      readonly at: number
      readonly message: Message
      readonly reason: string
    }
  | { readonly kind: 'changed'; readonly what: string; readonly key?: string }
  | { readonly kind: 'restored' }

/** With the index of the entry that did it. */
export type AppliedEvent = Happened & { readonly index: number }
