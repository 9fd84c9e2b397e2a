import test from 'ava'
import { Alarms } from '../agents/alarms.js'
import type { Answer, Turn } from '../state/commands.js'
import { KnownIds } from '../state/known-ids.js'
import { readyMessages } from '../state/mailbox.js'
import type { Message } from '../state/types.js'
import { until } from './support/commands.js'
import { deployed, message, Replica, send, turn, waitingOf } from './support/replica.js'
import { seeded } from './support/seeded.js'

const format = 2

const sendNew = (replica: Replica, ...messages: Message[]): Answer =>
  replica.apply({ kind: 'send', at: 0, format, messages })

const turnOf = (
  key: string | undefined,
  sequence: number,
  id: string,
  rest: Partial<Turn> = {},
): Turn => turn(sequence, id, { format, key, ...rest })

const timer = (id: string, due: number, receiver = 'a'): Message =>
  message(`${id}@${due}`, { sender: receiver, receiver, due, timer: id })

test('entries without the format know no keys, no ids per receiver and no table of timers', (t) => {
  const replica = deployed()

  const answer = send(
    replica,
    message('1'),
    message('1', { receiver: 'b' }),
    message('2', { receiver: 'a/k' }),
  )
  replica.apply(
    turn(1, '1', { sends: [message('later', { due: 5 }), message('3', { receiver: 'a/k' })] }),
  )

  t.like(answer, { refused: [null, 'duplicate', 'agent-not-found'] })
  t.deepEqual(waitingOf(replica, 'a'), ['later'])
  t.is(
    replica.machine.post.ledger.deadLetters().find((each) => each.message.message_id === '3')
      ?.reason,
    'agent-not-found',
  )
})

test('a message that is repeated while the gate opens is taken once', (t) => {
  const replica = deployed()
  send(replica, message('before'))
  sendNew(replica, message('after'))

  t.like(sendNew(replica, message('before')), { refused: ['duplicate'] })
  t.like(send(replica, message('after')), { refused: ['duplicate'] })
})

test('a replica that is restored between any two entries ends like one that is not', async (t) => {
  const entries = [
    (replica: Replica) =>
      sendNew(
        replica,
        ...['a', 'a/k', 'a/l'].map((receiver) => message('1', { receiver, ask: true })),
      ),
    (replica: Replica) =>
      replica.apply(
        turnOf('k', 1, '1', {
          run: 'r',
          follows: '',
          state: [['n', '1']],
          sends: [timer('x', 9, 'a/k'), timer('y', 5, 'a/k')],
        }),
      ),
    (replica: Replica) =>
      replica.apply({
        kind: 'answer',
        at: 0,
        agent: 'a/l',
        message: '1',
        sequence: 1,
        key: 'origin',
        value: '0 s',
      }),
    (replica: Replica) => replica.apply(turnOf('l', 1, '1', { error: 'broken' })),
    (replica: Replica) => replica.apply(turnOf(undefined, 1, '1', { error: 'broken' })),
    (replica: Replica) => replica.apply({ kind: 'fire', at: 6, address: 'a/k' }),
    (replica: Replica) =>
      sendNew(replica, message('1', { receiver: 'a/l' }), message('1', { receiver: 'b' })),
    (replica: Replica) => replica.apply({ kind: 'remove', at: 7, format, agents: ['a/l'] }),
  ]
  const steady = deployed()
  let restarted = deployed()

  for (const entry of entries) {
    t.deepEqual(entry(restarted), entry(steady))
    t.is(restarted.machine.digest(), steady.machine.digest())
    const saved = restarted.machine.snapshot()
    restarted = new Replica()
    await restarted.machine.restore(saved)
  }

  t.deepEqual(
    restarted.machine.residents.get('a')?.totals,
    steady.machine.residents.get('a')?.totals,
  )
  t.like(restarted.machine.post.answerTo({ message_id: '1', receiver: 'a/l' }), {
    content: { error: 'agent-removed' },
  })
})

test('a turn that is applied again has no effect on a key that has come back', (t) => {
  const replica = deployed()
  const failed = turnOf('k', 1, '1', { error: 'broken' })
  sendNew(replica, message('1', { receiver: 'a/k' }))
  replica.apply(failed)
  replica.apply({ kind: 'remove', at: 0, format, agents: ['a/k'] })
  replica.apply({ kind: 'revive', at: 0, format, conversation: null, since: 0 })

  t.like(replica.apply(failed), { verdict: 'stale' })
})

test('a timer that is due and not handled yet can still be cancelled', (t) => {
  const replica = deployed()
  sendNew(replica, message('1'), message('2'))
  replica.apply(turnOf(undefined, 1, '1', { sends: [timer('x', 5), timer('y', 3)] }))
  replica.apply({ kind: 'fire', at: 5, address: 'a' })
  t.deepEqual(waitingOf(replica, 'a'), ['2', 'y@3', 'x@5'])

  replica.apply(turnOf(undefined, 2, '2', { cancels: ['y'] }))

  t.deepEqual(waitingOf(replica, 'a'), ['x@5'])
})

test('all keys of an agent together take a bounded number of messages', (t) => {
  const replica = deployed()
  const messages = Array.from({ length: 300 }, (_, key) => message('1', { receiver: `a/${key}` }))

  t.deepEqual(sendNew(replica, ...messages), { kind: 'sent', refused: messages.map(() => null) })
  t.like(sendNew(replica, message('1', { receiver: 'a/more' })), { refused: ['queue-full'] })
})

test('the retries of two conversations do not open the breaker', (t) => {
  const replica = deployed()
  sendNew(replica, message('1'), message('2', { conversation_id: 'other' }))

  for (let sequence = 1; sequence <= 8; sequence += 1)
    replica.apply(turnOf(undefined, sequence, String(1 + (sequence % 2)), { error: 'broken' }))

  t.like(replica.machine.residents.get('a')?.agent, { failures: 8, brokenUntil: 0 })
})

test('an open breaker delays the retries of the messages before it, and no other', (t) => {
  const waiting = (id: string, at: number, tries: number) => ({
    message: message(id, { conversation_id: id }),
    at,
    tries,
    notBefore: 0,
  })
  const mailbox = [
    waiting('failed before', 1, 1),
    waiting('untried', 1, 0),
    waiting('failed since', 20, 1),
  ]

  const next = readyMessages(mailbox, {
    now: 30,
    taken: new Set(),
    begun: undefined,
    countMax: 9,
    breaker: { since: 10, until: 70 },
  })

  t.deepEqual(next, { ready: mailbox.slice(1), wakeAt: 70 })
})

test('an id stays known to a further receiver when the first has been forgotten', (t) => {
  const ids = new KnownIds(200)
  ids.add('shared', 'first')
  for (let id = 0; id < 100; id += 1) ids.add(String(id), 'first')
  ids.add('shared', 'second')

  for (let id = 100; id < 250; id += 1) ids.add(String(id), 'first')

  t.deepEqual(
    ['first', 'second', 'third'].map((receiver) => ids.has('shared', receiver)),
    [false, true, false],
  )
})

test('alarms ring once each, the earliest first', async (t) => {
  const random = seeded(7)
  const times = new Map<string, number>()
  const rung: string[] = []
  const alarms = new Alarms((address) => rung.push(address))
  t.teardown(() => alarms.close())

  for (let step = 0; step < 20_000; step += 1) {
    const [address, time] = [String(Math.floor(random() * 300)), random()]
    if (step % 3 === 0) {
      alarms.delete(address)
      times.delete(address)
    } else {
      alarms.set(address, time)
      times.set(address, Math.min(time, times.get(address) ?? 1))
    }
  }
  await until(() => rung.length > 0)

  t.deepEqual(
    rung,
    [...times].sort(([, left], [, right]) => left - right).map(([address]) => address),
  )
})
