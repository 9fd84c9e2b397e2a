/** Who is charged for a dead letter, in the state machine alone. */
import { Readable } from 'node:stream'
import test from 'ava'
import { defaultLimits } from '../agents/deploy.js'
import { questionOf } from '../agents/questions.js'
import { splitAddress } from '../state/address.js'
import type { Format, Turn } from '../state/commands.js'
import { instanceAt } from '../state/instances.js'
import type { Instance } from '../state/instances.js'
import { AgentMachine } from '../state/machine.js'
import type { Message, Refusal, Waiting } from '../state/types.js'
import { message, plan, Replica, turn } from './support/replica.js'

/** A dead letter keeps its error twice, so sixteen of them fill the share of an app. */
const heavyError = 'x'.repeat(2 ** 21)

/** The agents of the app `shop`, and `remote` of another one. The test plays their turns. */
class Shop {
  readonly replica = new Replica()
  readonly #format: Format
  #count = 0

  constructor(format: Format = 6) {
    this.#format = format
    const agents = ['customer', 'sync', 'crm', 'remote'].map((name) => ({
      ...plan(name),
      app: name === 'remote' ? 'other' : 'shop',
      limits: { ...defaultLimits, mailboxBytes: 2 ** 30 },
    }))
    this.replica.apply({ kind: 'start-records', at: 0, format: 4, secret: 'secret' })
    this.replica.apply({ kind: 'deploy', at: 0, format, agents })
  }

  at(address: string): Instance {
    return instanceAt(this.replica.machine.residents, address) as Instance
  }

  /** A client's message. */
  send(receiver: string): Refusal | null {
    return this.#submit(message(this.#newId(), { receiver }))
  }

  /** The turn of the oldest message asks. */
  ask(address: string, to: string): Refusal | null {
    const { message: handled } = this.at(address).mailbox[0] as Waiting
    const key = `ask-${this.#newId()}`
    const { counters } = this.at(address)
    const begin = { kind: 'answer', at: 0, agent: address, key: 'seed', value: '{}' } as const
    this.replica.apply({ ...begin, message: handled.message_id, sequence: counters.sequence + 1 })
    const call = { op: 'ask', id: 0, to, content: 1 } as const
    return this.#submit(questionOf(call, { address, message: handled, key }))
  }

  /** The turn of the oldest message sends to these receivers, and ends. */
  forward(address: string, receivers: readonly string[], more: Partial<Message> = {}): void {
    const sends = receivers.map((receiver) =>
      message(this.#newId(), { sender: address, receiver, ...more }),
    )
    this.#end(address, { sends })
  }

  fail(address: string): void {
    this.#end(address, { error: heavyError, isFinal: true })
  }

  fire(address: string): void {
    this.replica.apply({ kind: 'fire', at: 9, address })
  }

  #end(address: string, outcome: Partial<Turn>): void {
    const { name: agent, key } = splitAddress(address)
    const { counters, mailbox } = this.at(address)
    const id = mailbox[0]?.message.message_id ?? ''
    const place = { agent, key, epoch: 1, format: this.#format }
    const answer = this.replica.apply(turn(counters.sequence + 1, id, { ...place, ...outcome }))
    if (answer.kind !== 'turned' || answer.verdict !== 'committed')
      throw new Error(`the turn of ${address} got ${JSON.stringify(answer)}`)
  }

  #submit(sent: Message): Refusal | null {
    const command = { kind: 'send', at: 0, format: this.#format, messages: [sent] } as const
    const answer = this.replica.apply(command)
    return answer.kind === 'sent' ? (answer.refused[0] ?? null) : null
  }

  #newId(): string {
    return `m${(this.#count += 1)}`
  }
}

const eve = 'customer/eve'

const askAndFail = (shop: Shop, asker: string, receiver: string): void => {
  shop.ask(asker, receiver)
  shop.fail(receiver)
  shop.forward(asker, [])
}

function repeat(count: number, action: (round: number) => void): void {
  for (let round = 0; round < count; round += 1) action(round)
}

for (const [way, cause] of Object.entries<(shop: Shop) => void>({
  'asks a shared agent': (shop) => askAndFail(shop, eve, 'sync'),
  'asks an agent of another app': (shop) => askAndFail(shop, eve, 'remote'),
  'sends to a shared key': (shop) => {
    shop.forward(eve, ['sync/main'])
    shop.fail('sync/main')
  },
  'reaches an agent through another one and its timer': (shop) => {
    shop.forward(eve, ['sync'])
    shop.forward('sync', ['sync'], { due: 5 })
    shop.fire('sync')
    askAndFail(shop, 'sync', 'crm')
  },
})) {
  test(`a key that ${way} is refused for the failures there, and nobody else is`, (t) => {
    const shop = new Shop()

    repeat(16, () => {
      t.is(shop.send(eve), null)
      cause(shop)
    })

    t.is(shop.send(eve), 'dead-letters-full')
    for (const other of ['customer/bob', 'sync', 'sync/main', 'crm', 'remote'])
      t.is(shop.send(other), null, other)
  })
}

test('before format 6, the receiver is charged', (t) => {
  const shop = new Shop(5)

  repeat(16, () => {
    shop.send(eve)
    askAndFail(shop, eve, 'sync')
  })

  t.deepEqual([shop.send(eve), shop.send('sync')], [null, 'dead-letters-full'])
})

test('when one key asks another, only its questions to that key are refused', (t) => {
  const shop = new Shop()

  repeat(16, () => {
    shop.send('sync/main')
    askAndFail(shop, 'sync/main', eve)
  })

  t.deepEqual([shop.send('sync/main'), shop.send('customer/bob')], [null, null])
  t.is(shop.ask('sync/main', eve), 'dead-letters-full')
  t.is(shop.ask('sync/main', 'customer/ann'), null)
  t.is(shop.ask('customer/bob', eve), null)
})

test('an agent that fails for many keys is stopped instead of its whole app', (t) => {
  const shop = new Shop()

  repeat(16, (round) => {
    shop.send(`customer/${round}`)
    askAndFail(shop, `customer/${round}`, 'sync')
  })

  t.deepEqual([shop.send('customer/bob'), shop.send('sync')], [null, 'dead-letters-full'])
})

test('the backlog of a paused key leaves a shared mailbox, and a snapshot keeps the causes', async (t) => {
  const shop = new Shop()
  const { machine } = shop.replica
  for (const key of [eve, 'customer/bob']) shop.send(key)
  shop.forward(eve, Array<string>(40).fill('sync'))
  shop.forward('customer/bob', ['sync'])
  shop.send(eve)
  const copy = new AgentMachine()
  await copy.restore(Readable.from(machine.snapshot()))
  t.is(copy.digest(), machine.digest())
  t.like(copy.post.records?.withId('m3'), [{ cause: { app: 'shop', key: 'eve' } }])

  repeat(32, () => shop.fail('sync'))

  t.deepEqual(
    [eve, 'sync'].map((address) => machine.post.isPaused(shop.at(address))),
    [true, false],
  )
  t.deepEqual(
    shop.at('sync').mailbox.map((waiting) => waiting.message.sender),
    ['customer/bob'],
  )
  t.is(machine.post.ledger.deadLetterCount, 40)
  shop.replica.apply({ kind: 'revive', at: 0, format: 6, conversation: null, since: 0 })
  t.is(shop.at('sync').mailbox.length, 41)
})

test('a timer that renews itself is not charged to the key that started it', (t) => {
  const shop = new Shop()
  shop.send(eve)
  shop.forward(eve, ['sync'])

  const causes = [1, 2].map(() => {
    shop.forward('sync', ['sync'], { due: 5 })
    shop.fire('sync')
    const { message: fired } = shop.at('sync').mailbox[0] as Waiting
    t.false('cause' in fired)
    return shop.replica.machine.post.records?.get(fired)?.cause?.key
  })

  t.deepEqual(causes, ['eve', undefined])
})
