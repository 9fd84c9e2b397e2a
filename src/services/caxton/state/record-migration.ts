/** Builds the records of format 4 from the earlier stores. */
import { isCapability } from './address.js'
import { appOf, busyInstances } from './instances.js'
import type { Residents } from './instances.js'
import { askerOf } from './invocation-record.js'
import type { RecordedMessage } from './invocation-record.js'
import { InvocationRecords } from './invocation-records.js'
import type { KnownIds } from './known-ids.js'
import type { Lineage } from './ledger.js'
import type { LegacyLedger } from './legacy-ledger.js'
import { cancelledReason, errorOf, failureOf } from './results.js'

interface Earlier {
  readonly legacy: LegacyLedger
  readonly known: KnownIds
  readonly residents: Residents
}

/** A message may be in several stores. The later ones here know more about it, and replace its record. */
export function migrateToRecords(
  { legacy, known, residents }: Earlier,
  { secret, at }: { readonly secret: string; readonly at: number },
): InvocationRecords {
  const records = new InvocationRecords({ secret, acceptedCount: 0, sweptAt: at })
  const open = (message: RecordedMessage, address: string, parent?: Lineage['parent']): void => {
    const app = appOf(residents, address) ?? ''
    records.open(message, { address, app, at, parent, generation: -1 })
  }
  const questionOf = (id: string, address: string, conversation: string): RecordedMessage => {
    const first = known.firstReceiverOf(id) ?? address
    const receiver = isCapability(first) ? first : address
    return { message_id: id, receiver, conversation_id: conversation, ask: true }
  }
  for (const reply of legacy.replies()) {
    const question = questionOf(reply.in_reply_to ?? '', reply.sender, reply.conversation_id)
    const status = errorOf(reply) === cancelledReason ? 'cancelled' : 'completed'
    open(question, reply.sender)
    records.end(question, { status, at, reply })
  }
  for (const letter of legacy.deadLetters()) {
    const { message, address = message.receiver, reason, signals } = letter
    open(message, address, askerOf(message))
    records.end(message, {
      status: 'failed',
      at,
      reply: failureOf(message, reason),
      signals,
      letter,
    })
  }
  for (const { address, mailbox } of [...residents.values()].flatMap(busyInstances)) {
    for (const { message } of mailbox) open(message, address, askerOf(message))
  }
  for (const { id, address, asker } of legacy.questions()) {
    if (records.find({ address, message: id }) !== undefined) continue
    const question = questionOf(id, address, '')
    open(question, address, asker)
    records.end(question, { status: 'completed', at })
  }
  return records
}
