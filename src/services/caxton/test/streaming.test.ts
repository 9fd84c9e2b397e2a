import { mock } from 'node:test'
import test from 'ava'
import { StreamedOutput } from '../api/streamed-ask.js'
import type { StreamRow } from '../api/streamed-ask.js'
import { Engine } from '../sandbox/engine.js'
import { Engines } from '../sandbox/engines.js'
import { JavaScriptSandbox } from '../sandbox/javascript.js'
import { WorkerPool } from '../sandbox/pool.js'
import type { Message } from '../state/types.js'
import { beginTurn, deployScript, questionOf, seed } from './support/script.js'

const pool = new WorkerPool(1)
test.after.always(() => pool.close())

const head = { status: 200, headers: {} }

test('a preview writes while the response arrives, and has no other effect', async (t) => {
  const plan = await deployScript(
    pool,
    `export default async (_, ctx) => {
      ctx.write('> ')
      for await (const text of (await fetch('http://host')).body.pipeThrough(new TextDecoderStream())) {
        ctx.write(text); ctx.log(text); ctx.send('other', text)
      }
    }`,
  )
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

test('a stream is read once, and a run without the preview sees the same pieces and times', async (t) => {
  const plan = await deployScript(
    pool,
    `export default async ({ content }, ctx) => {
      const [seen, stop] = [[], new AbortController()]
      ctx.sleep(1).then(() => seen.push('slept'))
      try {
        for await (const bytes of (await fetch('http://host', stop)).body) {
          seen.push(new TextDecoder().decode(bytes) + ctx.now)
          ctx.write(seen.at(-1))
          if (content === 'leave') break
          if (content === 'abort') stop.abort()
        }
      } catch ({ name }) { seen.push(name) }
      return seen.join(' ')
    }`,
  )
  const engines = new Engines()
  await engines.prepare(plan.limits.memoryBytes)
  const script = JavaScriptSandbox.load(engines, plan)
  const { mock: calls } = mock.method(Engine.prototype, 'call')
  t.teardown(() => mock.restoreAll())
  const run = async (content: string, previewed: readonly string[]): Promise<unknown[]> => {
    await engines.prepare(plan.limits.memoryBytes)
    const [sandbox, message] = [JavaScriptSandbox.start(engines, script, plan), questionOf(content)]
    sandbox.begin({ message, text: JSON.stringify(message), at: 0, seed })
    for (const [at, body] of previewed.entries())
      sandbox.preview({ call: 1, part: JSON.stringify({ ...head, body }), at, isFirst: at === 0 })
    await engines.prepare(plan.limits.memoryBytes)
    if (content === 'interleave') sandbox.answer(0, '{"value":null}', { at: 0 })
    calls.resetCalls()
    const answer = JSON.stringify({ value: { ...head, body: 'aébc' } })
    const ended = sandbox.answer(1, answer, {
      at: 9,
      parts: [
        [2, 0],
        [1, 1],
      ],
    })
    sandbox.dispose()
    const fedCount = calls.calls.filter((each) => each.arguments[0] === 'feed').length
    return [ended.kind === 'done' && ended.sends[0]?.content, fedCount]
  }

  for (const [content, seen] of Object.entries({
    read: 'aé0 b1 c9',
    leave: 'aé0',
    abort: 'aé0 AbortError',
  })) {
    t.deepEqual(await run(content, ['aé', 'b']), [seen, 0])
    t.deepEqual(await run(content, []), [seen, 2])
  }
  t.deepEqual(await run('read', ['no', 't']), ['aé0 b1 c9', 2])
  t.deepEqual(await run('interleave', ['aé', 'b']), ['slept aé0 b1 c9', 2])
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
