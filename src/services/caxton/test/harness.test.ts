import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { CaxtonError, startHarness } from '../index.js'
import type { Context, Harness, HarnessOptions } from '../index.js'
import { inPackage } from './support/commands.js'

async function harnessWith(
  t: ExecutionContext,
  sources: Readonly<Record<string, string>>,
  options: HarnessOptions = {},
): Promise<Harness> {
  const folder = await mkdtemp(path.join(tmpdir(), 'caxton-harness-'))
  const harness = await startHarness({ timeoutMs: 120_000, ...options })
  t.teardown(() => harness.close().then(() => rm(folder, { recursive: true })))
  for (const [name, source] of Object.entries(sources)) {
    const file = path.join(folder, `${name}.js`)
    await writeFile(file, `export default async (message, ctx) => { ${source} }`)
    await harness.deploy(file, { hosts: ['bank.example'], env: { WHO: name } })
  }
  return harness
}

test.serial('the type Context names exactly what the sandbox provides', async (t) => {
  const declared: Record<keyof Context, 1> = {
    env: 1,
    key: 1,
    now: 1,
    state: 1,
    send: 1,
    reply: 1,
    after: 1,
    cancel: 1,
    ask: 1,
    sleep: 1,
    signal: 1,
    invocationId: 1,
    FinalError: 1,
    fetch: 1,
    log: 1,
    write: 1,
    progress: 1,
    sample: 1,
    elicit: 1,
  }
  const harness = await harnessWith(t, { a: 'return Object.keys(ctx).sort()' })

  t.deepEqual(await harness.ask('a', null), Object.keys(declared).sort())
})

test.serial(
  'send waits for all that a message caused; keys and ids work as in a cluster',
  async (t) => {
    const harness = await harnessWith(t, {
      front: `ctx.log(ctx.env.WHO); ctx.send('count/' + message.content, 1); ctx.send('nobody', 1)`,
      count: `ctx.state.set('n', (ctx.state.get('n') ?? 0) + 1)`,
    })

    for (const messageId of ['1', '2', '1']) await harness.send('front', 'ann', { messageId })
    await harness.send('count', 1, { key: 'bob' })

    t.deepEqual(harness.state('count', { key: 'ann' }), { n: 2 })
    t.deepEqual(harness.state('count', { key: 'bob' }), { n: 1 })
    t.deepEqual(harness.state('count'), {})
    t.deepEqual(harness.logs('front'), ['front', 'front'])
    t.like(harness.deadLetters(), [{ reason: 'agent-not-found', message: { receiver: 'nobody' } }])
  },
)

test.serial('failures have codes, change no state, and never pause the agent', async (t) => {
  const harness = await harnessWith(t, {
    a: `ctx.state.set('seen', message.content); if (message.content !== 'ok') throw new Error('no such order')`,
  })
  const failed = { instanceOf: CaxtonError, code: 'ERR_AGENT_FAILED', message: /no such order/ }

  for (let count = 0; count < 6; count += 1) await t.throwsAsync(harness.ask('a', 'bad'), failed)

  t.deepEqual(harness.state('a'), {})
  t.is(await harness.ask('a', 'ok'), null)
  await t.throwsAsync(harness.ask('b', 1), { code: 'agent-not-found' })
  await t.throwsAsync(harness.ask('a', 1, { key: '' }), { code: 'ERR_INVALID_MESSAGE' })
  await t.throwsAsync(harness.deploy(inPackage('dist/base/hash.js')), { code: 'ERR_INVALID_AGENT' })
  await harness.close()
  await t.throwsAsync(harness.ask('a', 'ok'), { message: 'the harness is closed' })
})

test.serial('advance handles timers in their order, also those that timers set', async (t) => {
  const hourMs = 3_600_000
  const harness = await harnessWith(t, {
    a: `if (message.timer === undefined) ctx.after(${2.5 * hourMs}, 'once')
      else ctx.state.set('seen', [...(ctx.state.get('seen') ?? []), message.content])
      if (message.content !== 'once') ctx.after(${hourMs}, 'hourly')`,
  })
  await harness.send('a', 'start', { key: 'k' })

  await harness.advance(0.5 * hourMs)
  t.deepEqual(harness.state('a', { key: 'k' }), {})
  await harness.advance(2.5 * hourMs)

  t.deepEqual(harness.state('a', { key: 'k' }), { seen: ['hourly', 'hourly', 'once', 'hourly'] })
})

test.serial(
  'a restart in the middle of a turn repeats only the open call, under its key',
  async (t) => {
    const seen: [string, string | null][] = []
    const harness: Harness = await harnessWith(
      t,
      {
        pay: `await ctx.fetch('https://bank.example/reserve')
        return (await fetch('https://bank.example/charge', { method: 'POST', body: 'ten' })).text()`,
      },
      {
        fetch: async (request) => {
          seen.push([new URL(request.url).pathname, request.headers.get('idempotency-key')])
          if (seen.length === 2) await harness.restart()
          return new Response(`got ${await request.text()}`)
        },
      },
    )

    t.is(await harness.ask('pay', null), 'got ten')

    t.deepEqual(
      seen.map(([route]) => route),
      ['/reserve', '/charge', '/charge'],
    )
    t.deepEqual(seen[2], seen[1])
  },
)

test.serial('a turn that waits is signalled, cancelled, or advanced to its timeout', async (t) => {
  const dayMs = 86_400_000
  let refusals = 10
  const harness = await harnessWith(
    t,
    {
      a: `const { status } = await ctx.fetch('https://bank.example/')
        await ctx.sleep(${dayMs})
        ctx.state.set('got', [status, await ctx.signal('go', { timeoutMs: ${dayMs} }).catch(({ name }) => name)])`,
    },
    { fetch: () => new Response('', { status: refusals-- > 0 ? 503 : 200 }) },
  )
  const keys = ['signalled', 'cancelled', 'late']
  for (const key of keys) await harness.send('a', null, { key })

  await harness.advance(1.5 * dayMs)
  await harness.restart()
  await harness.signal('a/signalled', 'go', 'yes')
  await harness.cancel('a/cancelled')
  t.deepEqual(harness.state('a', { key: 'late' }), {})
  await harness.advance(0.5 * dayMs)

  t.deepEqual(
    keys.map((key) => harness.state('a', { key }).got),
    ['yes', 'CancelledError', 'TimeoutError'].map((value) => [200, value]),
  )
})

test.serial('an app is deployed from its folder', async (t) => {
  const harness = await harnessWith(t, {})

  await harness.deploy(inPackage('examples/incident-desk'))

  t.regex(await harness.ask<string>('desk', 'what is broken?'), /no log yet/)
})
