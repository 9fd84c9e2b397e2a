import test from 'ava'
import { defaultLimits } from '../agents/deploy.js'
import { encodeCode, writeCommand } from '../state/codec.js'
import type { Command, Turn } from '../state/commands.js'
import { KnownIds } from '../state/known-ids.js'
import { splitCommand } from '../state/pieces.js'
import { deployed, message, plan, Replica, send, turn, waitingOf } from './support/replica.js'

test('a message is taken once, however often it is sent', (t) => {
  const replica = deployed()

  t.deepEqual(send(replica, message('1')), { kind: 'sent', refused: [null] })
  t.deepEqual(send(replica, message('1'), message('2')), {
    kind: 'sent',
    refused: ['duplicate', null],
  })
  t.deepEqual(waitingOf(replica, 'a'), ['1', '2'])
})

test('a turn consumes its message, writes state and sends, all in one entry', (t) => {
  const replica = deployed()
  send(replica, message('1'))
  const sent = message('x', { sender: 'a', receiver: 'b' })

  const answer = replica.apply(turn(1, '1', { state: [['total', '1']], sends: [sent] }))

  t.deepEqual(answer, { kind: 'turned', verdict: 'committed' })
  t.deepEqual(waitingOf(replica, 'a'), [])
  t.deepEqual(waitingOf(replica, 'b'), ['x'])
  t.is(replica.machine.residents.get('a')?.state.get('total'), '1')
})

const refusedTurns: readonly { name: string; given: Turn; verdict: string }[] = [
  { name: 'of an older epoch', given: turn(2, '2', { epoch: 1 }), verdict: 'stale' },
  { name: 'that was committed before', given: turn(1, '1'), verdict: 'stale' },
  { name: 'whose predecessor is missing', given: turn(3, '2'), verdict: 'early' },
  { name: 'of a message that is gone', given: turn(2, '1'), verdict: 'stale' },
  { name: 'that overtakes its conversation', given: turn(2, '3'), verdict: 'stale' },
]
for (const { name, given, verdict } of refusedTurns) {
  test(`a turn ${name} changes nothing`, (t) => {
    const replica = deployed()
    send(replica, message('1'), message('2'), message('3'))
    replica.apply(turn(1, '1'))
    const before = replica.machine.digest()

    t.deepEqual(replica.apply(given), { kind: 'turned', verdict })
    t.is(replica.machine.digest(), before)
  })
}

test('a turn whose receiver has no room waits as a whole', (t) => {
  const replica = deployed()
  const toB = ['1', '2', '3', '5', '6', '7'].map((id) => message(id, { receiver: 'b' }))
  replica.apply({ kind: 'replay', at: 0, messages: [...toB, message('4')] })
  const sends = [message('x', { receiver: 'b' })]

  const answer = replica.apply(turn(1, '4', { sends }))

  t.deepEqual(answer, { kind: 'turned', verdict: 'queue-full', full: 'b' })
  t.deepEqual(waitingOf(replica, 'a'), ['4'])
})

test('a message that fails four times becomes a dead letter, and its asker hears of it', (t) => {
  const replica = deployed()
  send(replica, message('1', { ask: true }))

  for (const sequence of [1, 2, 3, 4]) replica.apply(turn(sequence, '1', { error: 'broken' }))

  const { post } = replica.machine
  t.deepEqual(waitingOf(replica, 'a'), [])
  t.is(post.ledger.deadLetters().find((each) => each.message.message_id === '1')?.reason, 'broken')
  t.is(post.ledger.replyTo('1')?.performative, 'failure')
  t.deepEqual(replica.apply({ kind: 'revive', at: 0, conversation: null, since: 0 }), {
    kind: 'done',
    count: 1,
  })
  t.deepEqual(waitingOf(replica, 'a'), ['1'])
})

test('a message to a capability goes to an agent that has it', (t) => {
  const replica = deployed()

  send(replica, message('1', { receiver: 'capability:counting' }))

  t.deepEqual(waitingOf(replica, 'b'), ['1'])
})

test('a restored machine equals the one that was saved, whatever the bounds of the chunks', async (t) => {
  const replica = deployed()
  const sha256 = '9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08'
  replica.applyBytes(encodeCode({ sha256, offset: 0, totalBytes: 4, bytes: Buffer.from('test') }))
  send(replica, message('1'), message('2', { ask: true }), message('3', { receiver: 'nobody' }))
  replica.apply(turn(1, '1', { state: [['total', '1']] }))
  const saved: Uint8Array[] = []
  for await (const chunk of replica.machine.snapshot()) saved.push(chunk)

  const restored = new Replica()
  await restored.machine.restore(piecesOf(Buffer.concat(saved), 7))

  t.is(restored.machine.digest(), replica.machine.digest())
  t.deepEqual(send(restored, message('1')), { kind: 'sent', refused: ['duplicate'] })
  t.is(restored.machine.codes.get(sha256)?.toString(), 'test')
})

test('an agent whose mailbox clients have filled can still send to itself', (t) => {
  const replica = deployed()
  send(replica, message('1'), message('2'), message('3'))

  t.like(replica.apply(turn(1, '1', { sends: [message('timer')] })), { verdict: 'committed' })
})

test('a turn is refused behind a predecessor that it was not computed upon', (t) => {
  const replica = deployed()
  send(replica, message('1'), message('2'))
  replica.apply(turn(1, '1', { run: 'first', follows: '' }))

  t.like(replica.apply(turn(1, '1', { run: 'again', follows: '' })), { verdict: 'stale' })
  t.like(replica.apply(turn(2, '2', { run: 'again' })), { verdict: 'stale' })
  t.like(replica.apply(turn(2, '2', { run: 'third', follows: 'first' })), { verdict: 'committed' })
})

test('no full mailbox, brake or missing agent makes a queued message vanish', (t) => {
  const replica = deployed()
  replica.apply({ kind: 'set', at: 0, key: 'shed', value: { percentage: 100, until: 9 } })
  const messages = [
    ...['1', '2', '3', '4', '1'].map((id) => message(id)),
    message('5', { receiver: 'nobody' }),
  ]

  t.deepEqual(replica.apply({ kind: 'replay', at: 0, messages }), { kind: 'done', count: 1 })
  t.deepEqual(waitingOf(replica, 'a'), ['1', '2', '3', '4'])
  t.is(
    replica.machine.post.ledger.deadLetters().find((each) => each.message.message_id === '5')
      ?.reason,
    'agent-not-found',
  )
})

test('an upload goes on behind a snapshot that fell between its parts', async (t) => {
  const [replica, restored] = [new Replica(), new Replica()]
  const part = { sha256: 'ab'.repeat(32), totalBytes: 4 }
  replica.applyBytes(encodeCode({ ...part, offset: 0, bytes: Buffer.from('te') }))

  await restored.machine.restore(replica.machine.snapshot())
  restored.applyBytes(encodeCode({ ...part, offset: 2, bytes: Buffer.from('st') }))

  t.is(restored.machine.codes.get(part.sha256)?.toString(), 'test')
})

test('a command in pieces takes effect with the last one, in any order and across a snapshot', async (t) => {
  const [replica, restored] = [deployed(), new Replica()]
  const content = `x${'😀'.repeat(600_000)}`
  const [first, ...others] = splitCommand(
    'large',
    writeCommand({ kind: 'send', at: 0, messages: [message('1', { content })] }),
  )

  for (const piece of others) t.deepEqual(replica.apply(piece), { kind: 'incomplete' })
  await restored.machine.restore(replica.machine.snapshot())

  t.like(restored.apply(first as Command), { refused: [null] })
  t.true(restored.machine.residents.get('a')?.mailbox[0]?.message.content === content)
})

test('a mailbox is full by its bytes too', (t) => {
  const replica = deployed()
  replica.apply({
    kind: 'deploy',
    at: 0,
    agents: [{ ...plan('b'), limits: { ...defaultLimits, mailboxBytes: 100 } }],
  })
  const large = { receiver: 'b', content: 'x'.repeat(100) }

  t.like(send(replica, message('1', large), message('2', large)), { refused: [null, 'queue-full'] })
})

test('an agent whose mailbox a replay has overfilled goes on sending to itself, but cannot multiply', (t) => {
  const replica = deployed()
  replica.apply({
    kind: 'replay',
    at: 0,
    messages: ['1', '2', '3', '4', '5', '6', '7'].map((id) => message(id)),
  })

  t.like(replica.apply(turn(1, '1', { sends: [message('x'), message('y')] })), {
    verdict: 'queue-full',
  })
  t.like(replica.apply(turn(1, '1', { sends: [message('x')] })), { verdict: 'committed' })
})

test('an agent cannot answer in the place of another', (t) => {
  const replica = deployed()
  send(replica, message('1'), message('order-7', { receiver: 'b', ask: true }))

  replica.apply(
    turn(1, '1', {
      sends: [message('x', { sender: 'a', receiver: 'client', in_reply_to: 'order-7' })],
    }),
  )

  t.is(replica.machine.post.ledger.replyTo('order-7'), undefined)
})

test('a drain refuses clients, and not the questions of the turns that it waits for', (t) => {
  const replica = deployed()
  replica.apply({ kind: 'set', at: 0, key: 'shed', value: { percentage: 100, until: 9 } })

  t.like(send(replica, message('1'), message('2', { ask: true, during: '0' })), {
    refused: ['shed', null],
  })
})

test('a restore that is proposed again keeps what was accepted since', async (t) => {
  const replica = deployed()
  const bytes = (await replica.machine.snapshot().next()).value as Buffer
  const sha256 = 'ab'.repeat(32)
  const restore = (): void => {
    replica.applyBytes(encodeCode({ sha256, offset: 0, totalBytes: bytes.length, bytes }))
    replica.apply({ kind: 'restore', at: 0, sha256, id: 'once' })
  }

  restore()
  send(replica, message('1'))
  restore()

  t.deepEqual(waitingOf(replica, 'a'), ['1'])
})

test('commands with keys, alone or in a list, are still read', (t) => {
  const replica = deployed()

  replica.applyBytes(Buffer.from(JSON.stringify({ kind: 'send', at: 0, messages: [message('1')] })))

  t.like(replica.applyBytes(Buffer.from(JSON.stringify([turn(1, '1')]))), { verdict: 'committed' })
})

test('a snapshot knows the ids of all generations', async (t) => {
  const [{ machine }, restored] = [deployed(), new Replica()]
  for (let id = 0; id <= 20_000; id += 1) machine.post.known.add(String(id))

  await restored.machine.restore(machine.snapshot())

  t.is(restored.machine.digest(), machine.digest())
  t.like(send(restored, message('0'), message('20000')), { refused: ['duplicate', 'duplicate'] })
})

test('the latest ids are always known, and older ones are forgotten', (t) => {
  const ids = new KnownIds(200)

  for (let id = 0; id < 500; id += 1) {
    ids.add(String(id))
    t.true(ids.has(String(Math.max(0, id - 199))) && !ids.has(String(id - 203)))
  }
})

async function* piecesOf(bytes: Buffer, pieceBytes: number): AsyncGenerator<Uint8Array> {
  for (let offset = 0; offset < bytes.length; offset += pieceBytes) {
    yield await Promise.resolve(bytes.subarray(offset, offset + pieceBytes))
  }
}
