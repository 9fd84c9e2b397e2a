import type { Arrival, Ending, Lineage } from './ledger.js'
import type { DeadLetter, Message } from './types.js'

/** One invocation, from its acceptance until its retention ends. While it is `open`, its message and journal are in a mailbox. */
export interface InvocationRecord extends Lineage {
  readonly message_id: string
  /** As the sender wrote it, so it may be a capability. */
  readonly receiver: string
  readonly address: string
  readonly conversation: string
  readonly isAsk: boolean
  /** The app whose share it counts against, unless its cause is in another. */
  readonly app: string
  /** `discarded` is a dead letter that an operator has given up. */
  status: 'open' | 'discarded' | Ending['status']
  /** When it got that status. */
  at: number
  /** What it weighs once it has ended. */
  bytes: number
  reply?: Message | undefined
  signals?: Ending['signals']
  interrupted?: Ending['interrupted']
  letter?: DeadLetter | undefined
  /** It has failed, and its asker has acted on that. */
  isSuperseded?: true | undefined
}

export type RecordedMessage = Pick<Message, 'message_id' | 'receiver' | 'conversation_id' | 'ask'>

export const newRecord = (message: RecordedMessage, arrival: Arrival): InvocationRecord =>
  copyRecord({
    message_id: message.message_id,
    receiver: message.receiver,
    address: arrival.address ?? message.receiver,
    conversation: message.conversation_id,
    isAsk: message.ask === true,
    app: arrival.app,
    parent: arrival.parent,
    generation: arrival.generation,
    cause: arrival.cause,
    status: 'open',
    at: arrival.at,
    bytes: 0,
  })

/** Every record has its fields in this order, because replicas compare digests of their JSON. */
export const copyRecord = (record: InvocationRecord): InvocationRecord => ({
  message_id: record.message_id,
  receiver: record.receiver,
  address: record.address,
  conversation: record.conversation,
  isAsk: record.isAsk,
  app: record.app,
  parent: record.parent,
  generation: record.generation,
  cause: record.cause,
  status: record.status,
  at: record.at,
  bytes: record.bytes,
  reply: record.reply,
  signals: record.signals,
  interrupted: record.interrupted,
  letter: record.letter,
  isSuperseded: record.isSuperseded,
})

/** A WebAssembly module may reply in a later turn, so this can outlast the invocation. */
export const awaitsReply = (record: InvocationRecord | undefined): boolean =>
  record?.isAsk === true && record.reply === undefined

/** The turn that waits for the reply to a message. */
export const askerOf = ({ sender, during }: Message): Lineage['parent'] =>
  during === undefined ? undefined : { address: sender, message: during }
