import { idCharactersMax, weightOf } from '../base/json.js'
import type { InvocationRef } from './invocations.js'
import type { KnownIds } from './known-ids.js'
import type { Arrival, Ending, Ledger, LetterTest, Lineage, Question } from './ledger.js'
import { Shelf } from './shelf.js'
import type { DeadLetter, Message } from './types.js'

/** An open question: the agent that may answer it, or that and the turn that waits. `true` lets any agent answer. */
type Asked = true | string | { readonly of: string; readonly by: string; readonly during: string }

const shelfBounds = { countMax: 10_000, bytesMax: 32 * 1024 * 1024 }

/** The stores of the formats before 4. Old log entries, and the digests of a cluster in an upgrade, depend on what they evict. */
export class LegacyLedger implements Ledger {
  readonly #letters = new Shelf<DeadLetter>({ ...shelfBounds, bytesOf: weightOf })
  readonly #answers = new Shelf<Message>({
    ...shelfBounds,
    bytesOf: ({ content }) => weightOf(content),
  })
  readonly #asked = new Shelf<Asked>({ countMax: 1_000_000, bytesMax: 0, bytesOf: () => 0 })
  readonly #known: KnownIds

  constructor(known: KnownIds, saved: readonly [string, string][][] = []) {
    const [answers = [], letters = [], asked = []] = saved
    this.#known = known
    this.#answers.load(answers)
    this.#letters.load(letters)
    this.#asked.load(asked)
  }

  get deadLetterCount(): number {
    return this.#letters.size
  }

  open(message: Message, { address: of = '' }: Arrival): void {
    const { ask, sender: by, during } = message
    if (ask === true)
      this.#asked.put(this.#slotOf(message), during === undefined ? of : { of, by, during })
  }

  questionOf({ in_reply_to: id, sender }: Message): Question | undefined {
    if (id === undefined) return undefined
    const question = { message_id: id, receiver: sender }
    const asked = this.#asked.get(this.#slotOf(question))
    const isAnswer = asked === true || sender === (typeof asked === 'object' ? asked.of : asked)
    return isAnswer ? question : undefined
  }

  answer(question: Question, reply: Message): InvocationRef | undefined {
    const slot = this.#slotOf(question)
    const asked = this.#asked.get(slot)
    this.#asked.delete(slot)
    this.#answers.put(slot, reply)
    return typeof asked === 'object' ? { address: asked.by, message: asked.during } : undefined
  }

  end(message: Message, { letter }: Ending): void {
    if (letter !== undefined) this.#letters.put(this.#slotOf(message), letter)
  }

  isOpen(question: Question): boolean {
    return this.#asked.get(this.#slotOf(question)) !== undefined
  }

  replyTo(id: string, receiver?: string): Message | undefined {
    return this.#answers.get(receiver === undefined ? id : this.#known.slotOf(id, receiver))
  }

  deadLetters(): DeadLetter[] {
    return this.#letters.entries().map(([, letter]) => letter)
  }

  *takeDeadLetters(matches: LetterTest): Generator<readonly [DeadLetter, Lineage]> {
    for (const [slot, letter] of this.#letters.entries().filter(([, each]) => matches(each))) {
      this.#letters.delete(slot)
      this.#answers.delete(slot)
      yield [letter, {}]
    }
  }

  replies(): Message[] {
    return this.#answers.entries().map(([, reply]) => reply)
  }

  /** The open questions whose receiver is known. */
  questions(): { id: string; address: string; asker: InvocationRef | undefined }[] {
    return this.#asked.entries().flatMap(([slot, asked]) => {
      if (asked === true) return []
      const isPair = slot.length > idCharactersMax && slot.startsWith('["')
      const id = isPair ? (JSON.parse(slot) as [string, string])[0] : slot
      return typeof asked === 'string'
        ? { id, address: asked, asker: undefined }
        : { id, address: asked.of, asker: { address: asked.by, message: asked.during } }
    })
  }

  save(): unknown[] {
    return [this.#answers.save(), this.#letters.save(), this.#asked.save()]
  }

  #slotOf({ message_id: id, receiver }: Question): string {
    return this.#known.slotOf(id, receiver)
  }
}
