import test from 'ava'
import { StreamedOutput } from '../api/streamed-ask.js'
import type { StreamRow } from '../api/streamed-ask.js'
import { WorkerPool } from '../sandbox/pool.js'
import type { Message } from '../state/types.js'
import { beginTurn, deployScript, questionOf } from './support/script.js'

test('a preview writes while the response arrives, and has no other effect', async (t) => {
  const pool = new WorkerPool(1)
  t.teardown(() => pool.close())
  const plan = await deployScript(
    pool,
    `export default async (_, ctx) => {
      ctx.write('> ')
      for await (const text of (await fetch('http://host')).body.pipeThrough(new TextDecoderStream())) {
        ctx.write(text); ctx.log(text); ctx.send('other', text)
      }
    }`,
  )
  const head = { status: 200, headers: {} }
  const show = (body: string, isFirst: boolean): Promise<unknown> =>
    pool.preview('a', { call: 0, part: JSON.stringify({ ...head, body }), isFirst })
  await beginTurn(pool, plan, { sandbox: 'a' })

  const previewed = [await show('one', true), await show('two', false)]
  const ran = await pool.answer('a', 0, JSON.stringify({ value: { ...head, body: 'other' } }))

  t.deepEqual(previewed, [[{ offset: 2, text: 'one' }], [{ offset: 5, text: 'two' }]])
  t.like(ran, {
    notices: [{ offset: 2, text: 'other' }, 'other'],
    sends: [{ content: 'other' }, { content: null }],
  })
})

test('a client gets each character once, and a reset when a rerun writes something else', async (t) => {
  const output = new StreamedOutput()
  let answer = (_: Message): void => undefined
  const rows = output.rows(new Promise((resolve) => (answer = resolve)))
  const after = async (...parts: [number, string][]): Promise<StreamRow> => {
    await output.tell(['a log line', ...parts.map(([offset, text]) => ({ offset, text }))])
    return (await rows.next()).value as StreamRow
  }

  t.deepEqual(await after([0, 'It '], [3, 'is']), { delta: 'It is' })
  t.deepEqual(await after([0, 'It'], [99, 'after a gap'], [0, 'It is hot']), { delta: ' hot' })
  t.deepEqual(await after([3, 'was']), { reset: true })
  t.deepEqual(await after(), { delta: 'It was' })
  answer(questionOf('done'))
  t.deepEqual(await after([6, '.']), { delta: '.' })
  t.deepEqual(await after(), { reply: questionOf('done') })
})
