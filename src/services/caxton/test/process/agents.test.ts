import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import test from 'ava'
import { attempt, inPackage, run, until } from '../support/commands.js'
import { startDev } from '../support/dev.js'

const toolchains = {
  c: {
    has: existsSync('/usr/lib/wasm32-wasi'),
    needs: 'clang and wasi-libc',
    file: 'shout.c',
    words: ['clang', '--target=wasm32-wasi'],
  },
  rust: {
    has: existsSync('/usr/lib/rustlib/wasm32-wasi'),
    needs: 'libstd-rust-dev-wasm32',
    file: 'shout.rs',
    words: ['/usr/bin/rustc', '--target=wasm32-wasi', '-Cstrip=symbols'],
  },
  go: {
    has: (await attempt(['go', 'tool', 'dist', 'list'])).stdout.includes('wasip1'),
    needs: 'Go 1.21',
    file: 'shout.go',
    words: ['env', 'GOOS=wasip1', 'GOARCH=wasm', 'go', 'build'],
  },
}

const { caxton, nodes, folder, write, stop } = await startDev('--no-sample')
test.after.always(stop)

async function api(route: string, body?: unknown, node = 0): Promise<Record<string, unknown>> {
  const post = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  }
  return (
    await fetch(`${nodes[node]?.api}${route}`, body === undefined ? {} : post)
  ).json() as ReturnType<typeof api>
}

for (const [name, { has, needs, file, words }] of Object.entries(toolchains)) {
  const declare = has ? test : test.skip
  declare(`a program in ${name} runs unchanged and replays alike (needs ${needs})`, async (t) => {
    const module = path.join(folder, `${name}.wasm`)
    await run([...words, '-o', module, inPackage(`test/fixtures/${file}`)])

    await caxton('agent', 'deploy', module, '--memory', '32MB')

    t.regex(
      await caxton('ask', name, 'quiet words', '--conversation-id', name),
      /"QUIET WORDS".* \d+$/,
    )
    t.like(await api('/v1/replay', { conversation_id: name }), { rows: [{ verdict: 'equal' }] })
  })
}

const withRust = toolchains.rust.has ? test : test.skip
withRust(`a module in Rust keeps state and logs (needs ${toolchains.rust.needs})`, async (t) => {
  const module = path.join(folder, 'counter.wasm')
  await run([
    ...toolchains.rust.words,
    '--crate-type=cdylib',
    '-o',
    module,
    inPackage('examples/rust-counter/counter.rs'),
  ])

  for (const count of ['1', '2']) {
    await caxton('agent', 'deploy', module)
    t.is(await caxton('ask', 'counter', 'hello'), count)
  }
  t.regex(await caxton('agent', 'logs', 'counter'), /got .*hello/)
})

test('turns in TypeScript that shared an entry replay alike, and differ with changed code', async (t) => {
  const source = `\uFEFFexport default ({ content }: { content: number }, ctx: any): void => {\r\nctx.state.set('sum', (ctx.state.get('sum') ?? 0) + content) }`
  await caxton('agent', 'deploy', await write('sum.ts', source))
  await api('/v1/messages', {
    messages: [1, 2, 3].map((content) => ({ receiver: 'sum', conversation_id: 'sums', content })),
  })
  await until(() => api('/v1/agents/sum'), /"messages":3/)

  t.like(await api('/v1/replay', { conversation_id: 'sums' }), {
    rows: Array(3).fill({ verdict: 'equal' }),
  })
  t.regex(
    await caxton('replay', 'sums', '--with', await write('sum.ts', source.replace('+', '-'))).catch(
      String,
    ),
    /0 of 3 turns match the recording/,
  )
})

test('a fast agent answers on every node without the log, and reaches durable agents', async (t) => {
  const source = `export default ({ content }, ctx) => content === 'keep' ? ctx.state.set('a', 1) : content === 'pass' ? ctx.send('sink', 1) : 'old'`
  await caxton('agent', 'deploy', await write('quick.js', source), '--fast')
  await caxton('agent', 'deploy', await write('sink.js', 'export default () => {}'))

  for (const node of nodes.keys()) {
    await until(() => api('/v1/agents', undefined, node), /sink/)
    t.like(await api('/v1/ask', { receiver: 'quick' }, node), { content: 'old' })
  }
  await t.throwsAsync(caxton('ask', 'quick', 'keep'), { message: /without --fast/ })
  await caxton('send', 'quick', 'pass')
  await until(() => api('/v1/agents/sink'), /"messages":1/)
  await caxton('agent', 'deploy', await write('quick.js', source.replace('old', 'new')), '--fast')
  t.is(await caxton('ask', 'quick', 'hello'), 'new')
  t.like(await api('/v1/agents/quick'), { fast: true, messages: 0 })
})

test('the node adds a secret for a granted host, and the agent does not see it', async (t) => {
  const server = createServer(({ headers }, response) =>
    response.end(String(headers.authorization === 'Bearer sesame')),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  await write(
    'door.js',
    `export default async (message, ctx) => [(await ctx.fetch('http://${host}')).body, ctx.env]`,
  )
  await write(
    'app.yaml',
    `agents: { door: { file: door.js, env: { N: 1 }, hosts: ["${host}"], secrets: { "${host}": { authorization: Bearer sesame } } } }`,
  )

  await caxton('agent', 'deploy', folder)

  t.deepEqual((await api('/v1/ask', { receiver: 'door' })).content, ['true', { N: '1' }])
  t.notRegex(JSON.stringify([await api('/v1/agents'), await api('/v1/diagnostics', {})]), /sesame/)
})

test('a content of 7 MiB goes through two agents and back, and the leader keeps its term', async (t) => {
  const agents = Object.entries({
    front: `ctx.ask('back', content)`,
    back: 'content.toUpperCase()',
  }).map(([name, body]) => ({
    name,
    limits: { memoryBytes: 128 << 20, turnMs: 60_000 },
    code: btoa(`export default ({ content }, ctx) => ${body}`),
  }))
  await api('/v1/agents', { agents })
  const { term } = await api('/v1/cluster')
  const content = 'abcdefg'.repeat(1 << 20)

  const answer = await api('/v1/ask', { receiver: 'front', content })

  t.true(answer.content === content.toUpperCase(), JSON.stringify(answer).slice(0, 300))
  t.like(await api('/v1/cluster'), { term })
  await t.throwsAsync(
    caxton('send', 'front', '--file', await write('large.txt', content + content)),
    { message: /send at most 8388608/ },
  )
})

for (const [restart, turnsSeen] of Object.entries({
  'one-for-one': [2, 2],
  'rest-for-one': [2, 1],
  'one-for-all': [1, 1],
})) {
  test(`with ${restart} a failure restarts the instances that it should`, async (t) => {
    await write(
      'member.js',
      `let turns = 0; export default ({ content }) => { if (content === 'fail') throw new Error('no'); return ++turns }`,
    )
    await write(
      'app.yaml',
      `{ restart: ${restart}, agents: { one: { file: member.js }, two: { file: member.js }, three: { file: member.js } } }`,
    )
    await caxton('agent', 'deploy', folder)
    const askOthers = (): Promise<unknown[]> =>
      Promise.all(
        ['one', 'three'].map(async (receiver) => (await api('/v1/ask', { receiver })).content),
      )
    await askOthers()

    await api('/v1/messages', { receiver: 'two', content: 'fail' })
    await until(() => api('/v1/agents/two'), /"failures":[1-9]/)

    t.deepEqual(await askOthers(), turnsSeen)
    await caxton('agent', 'delete', 'two')
  })
}

test('a turn that fails after its question does not ask again when it is replayed', async (t) => {
  await caxton('agent', 'deploy', await write('bank.js', `export default () => 'paid'`))
  await caxton(
    'agent',
    'deploy',
    await write(
      'shop.js',
      `export default async (_, ctx) => { throw new Error(await ctx.ask('bank', ctx.now)) }`,
    ),
  )

  await t.throwsAsync(caxton('ask', 'shop', 'buy'), { message: /paid/ })

  t.like(
    [await api('/v1/agents/shop'), await api('/v1/agents/bank')],
    [{ failures: 1 }, { messages: 1 }],
  )
  t.regex(await caxton('queue', 'replay'), /^replayed: [1-9]/)
  await until(() => api('/v1/agents/shop'), /"failures":2/)
  t.like(await api('/v1/agents/bank'), { messages: 1 })
})

test('a replay or a verification of nothing is refused', async (t) => {
  await t.throwsAsync(caxton('cluster', 'verify', '--node', 'nobody'), {
    message: /no node nobody/,
  })
  await t.throwsAsync(caxton('replay', 'unheard-of'), { message: /has no turn/ })
})

test('malformed requests are refused before they reach the log', async (t) => {
  const code = btoa('export default () => {}')
  for (const wrong of [
    { capabilities: 5 },
    { limits: { mailbox: 'many' } },
    { host: [] },
    { name: undefined },
  ]) {
    t.like(await api('/v1/agents', { agents: [{ name: 'a', code, ...wrong }] }), {
      code: 'ERR_INVALID_AGENT',
    })
  }
  for (const wrong of [null, { messages: 1 }, { receiver: 'a', sender: 5 }])
    t.like(await api('/v1/messages', wrong), { code: 'ERR_INVALID_MESSAGE' })
})

test('a backup is not restored under a running node', async (t) => {
  const { directory } = await api('/v1/config')

  await t.throwsAsync(caxton('backup', 'restore', '--id', 'any', '--target', String(directory)), {
    message: /cluster stop --all/,
  })
})

test('a hostile pattern ends its search and nothing else', async (t) => {
  await caxton('agent', 'deploy', inPackage('examples/echo/echo.wasm'))
  await api('/v1/ask', { receiver: 'echo', content: 'a'.repeat(60) })

  t.like(await api('/v1/messages/analyze', { pattern: '(a|a)*b' }), { code: 'ERR_PATTERN' })
})

test('hostile agents on every node end their turns, and the leader keeps its term', async (t) => {
  const hostile = [
    ['loop', 'for (;;);', /computed for more/],
    ['pattern', `/(a+)+$/.test('a'.repeat(50) + 'b')`, /computed for more/],
    ['hunger', 'const all = []; for (;;) all.push(new Uint8Array(1e6))', /out of memory/],
    ['stray', `await ctx.fetch('${nodes[0]?.api}/v1/agents')`, /may not reach/],
  ] as const
  const agents = hostile.map(([name, body]) => ({
    name,
    fast: true,
    limits: { turnMs: 1_500 },
    code: btoa(`export default async (_, ctx) => { ${body} }`),
  }))
  await api('/v1/agents', { agents })
  for (const node of nodes.keys()) await until(() => api('/v1/agents', undefined, node), /stray/)
  const { leader, term } = await api('/v1/cluster')

  for (const [receiver, , error] of hostile) {
    const answers = await Promise.all(nodes.map((_, node) => api('/v1/ask', { receiver }, node)))
    for (const answer of answers) t.regex(JSON.stringify(answer), error)
  }

  t.like(await api('/v1/cluster'), { leader, term, nodes: { active: 3 } })
})
