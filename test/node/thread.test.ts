import test from 'ava'
import type { ExecutionContext } from 'ava'
import { Client } from '../../src/client.js'
import { Node } from '../../src/index.js'
import type { ThreadNode, ThreadPartition } from '../../src/index.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import type { Tally } from './fixtures/tally.js'

const options = (t: ExecutionContext) => ({
  cluster: 'c1',
  nodeId: 'n1',
  dataDir: temporaryDirectory(t),
  listen: '127.0.0.1:0',
  clientListen: '127.0.0.1:0',
  thread: new URL('fixtures/tally.js', import.meta.url),
})

async function open(t: ExecutionContext): Promise<[ThreadNode, ThreadPartition<Tally>]> {
  const node = await Node.open(options(t))
  t.teardown(() => node.close())
  const words = await node.openPartition<Tally>('words')
  while ((await words.status()).role !== 'leader') await words.nextChange()
  return [node, words]
}

const text = (result: unknown): string => Buffer.from(result as Uint8Array).toString()

test('a node in a thread of its own is proposed to, read and subscribed to as any', async (t) => {
  const [node, words] = await open(t)
  const answers = await Promise.all(['a', 'b', 'a'].map((word) => words.propose(Buffer.from(word))))
  const session = await words.openSession()
  const stamp = session.next()
  await words.propose(Buffer.from('once'), { session: stamp })
  const again = await words.propose(Buffer.from('once'), { session: stamp })

  t.deepEqual(
    answers.map(({ result }) => text(result)),
    ['1', '1', '2'],
  )
  t.is(text(again.result), '1')
  t.is(await words.read('of', ['a']), 2)
  t.deepEqual(
    (await words.readLocal('words', [])).value,
    new Map([
      ['a', 2],
      ['b', 1],
      ['once', 1],
    ]),
  )
  t.is(await words.readAt(again.index, 'of', ['once']), 1)

  const seen: string[] = []
  for await (const { payload } of words.subscribe()) {
    seen.push(text(payload))
    if (seen.length === 4) words.propose(Buffer.from('later')).catch(t.fail)
    if (seen.length === 5) break
  }
  t.deepEqual(seen, ['a', 'b', 'a', 'once', 'later'])
  const bounded: string[] = []
  for await (const { payload } of words.subscribe({ to: again.index })) bounded.push(text(payload))
  t.deepEqual(bounded, ['a', 'b', 'a', 'once'])

  const client = await Client.connect({ endpoints: [(await node.status()).clientListen] })
  t.teardown(() => client.close())
  t.is(text((await client.propose('words', Buffer.from('b'))).result), '2')
})

test('a change between status and nextChange is not missed', async (t) => {
  const [, words] = await open(t)
  const before = await words.status()
  await words.propose(Buffer.from('a'))

  await words.nextChange()

  t.true((await words.status()).appliedIndex > before.appliedIndex)
})

test('what cannot be said to a thread, or by it, is refused with its reason', async (t) => {
  const [node, words] = await open(t)
  const aborted = new AbortController()
  const waits = words.readAt(99 as never, 'of', ['a'], { signal: aborted.signal })
  aborted.abort()

  await t.throwsAsync(waits, { code: 'ERR_ABORTED' })
  await t.throwsAsync(words.read('asFunction', []), { code: 'ERR_RESULT_GONE' })
  await t.throwsAsync(words.read('nothing' as never, [] as never), { message: /no method nothing/ })
  await t.throwsAsync(node.openPartition('p', { stateMachine: 'nobody' }), {
    message: /tally.js exports no function nobody/,
  })
  await t.throwsAsync(Node.open({ ...options(t), logFormat: (() => 1) as never }), {
    code: 'ERR_INVALID_ARGUMENT',
  })
  await t.throwsAsync(Node.open({ ...options(t), nodeId: '' }), { code: 'ERR_INVALID_ARGUMENT' })
  await node.close()
  await t.throwsAsync(words.propose(Buffer.from('late')), { code: 'ERR_CLOSED' })
})

test('a proposal that is under way when the thread exits has an unknown outcome', async (t) => {
  const node = await Node.open(options(t))
  const words = await node.openPartition<Tally>('words')
  while ((await words.status()).role !== 'leader') await words.nextChange()

  t.like(await t.throwsAsync(words.propose(Buffer.from('exit'))), { outcome: 'unknown' })
})
