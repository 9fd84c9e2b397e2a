import { once } from 'node:events'
import { cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import test from 'ava'
import { TestProcess } from 'clustor/testing'
import { diskTmpdir } from 'clustor/service'
import { attempt, inPackage, run, until } from '../support/commands.js'
import { startModel } from '../support/model.js'
import { blocksOf } from '../support/pages.js'

// A new user's project, with the tarballs in place of the registry's packages.
const folder = await mkdtemp(path.join(diskTmpdir(), 'caxton pages '))
const root = inPackage('../../..')
const model = await startModel()
const travel = createServer((_, response) => response.end('{"id":7}'))
await once(travel.listen(0, '127.0.0.1'), 'listening')
const env: NodeJS.ProcessEnv = {
  ...process.env,
  OPENAI_BASE_URL: `${model.origin}/v1`,
  OPENAI_API_KEY: 'sesame',
  TRAVEL_URL: `http://127.0.0.1:${(travel.address() as AddressInfo).port}`,
  PATH: `${folder}/node_modules/.bin:${process.env.PATH}`,
}
const inFolder = (line: string): string[] => ['bash', '-ec', `cd "$0"\n${line}`, folder]
let dev: TestProcess | undefined

test.after.always(async () => {
  model.close()
  travel.close().closeAllConnections()
  await dev?.kill('SIGINT')
  await rm(folder, { recursive: true, force: true })
})

async function install(): Promise<void> {
  await run(
    inFolder(
      `npm pack --ignore-scripts --silent '${root}' '${inPackage('')}'; echo {} >package.json; npm install --ignore-scripts --no-audit --prefer-offline ./*.tgz`,
    ),
  )
  // The engine's own tests cover its prebuilt binaries, which take minutes to make.
  const addon = 'build/Release/clustor.node'
  await cp(path.join(root, addon), path.join(folder, 'node_modules/clustor', addon))
}

async function startDev(): Promise<void> {
  dev = TestProcess.start(inFolder('exec caxton dev'), { env })
  await dev.printed(/Ctrl-C/)
  env.CAXTON_SERVER = dev.stdout.match(/(?<=pid \d+ +)http\S+/g)?.join(',')
}

/** Types a line. `# → text` is what it prints. */
async function type(line: string): Promise<void> {
  if (line.startsWith('npx caxton dev')) return install().then(startDev)
  const typed = line.replace('http://127.0.0.1:8080', env.CAXTON_SERVER?.split(',')[0] ?? '')
  const { code, output } = await attempt(inFolder(typed), env)
  const [, wanted = ''] = line.split('# → ')
  // A replay that finds a difference ends with 1.
  if (code !== (line.includes('→ 0 of') ? 1 : 0) || !output.includes(wanted))
    throw new Error(`${line} ended with ${code}: ${output}`)
  // People type more slowly than agents work.
  if (line.includes('caxton send'))
    await until(
      () => run(inFolder('caxton invocation list --json'), env),
      /^(?!.*"(queued|running|retrying)")\{/s,
    )
}

for (const page of [
  'README.md',
  'docs/agents.md',
  'docs/api.md',
  'docs/keys.md',
  'docs/library.md',
  'docs/mcp.md',
  'docs/performance.md',
]) {
  test(`${page} works as written, with the packed package`, async (t) => {
    for (const { language, text } of blocksOf(page)) {
      const [, file] = /^(?:\/\/|#) (\S+\.\w+)\n/.exec(text) ?? []
      if (file !== undefined) {
        await mkdir(path.dirname(path.join(folder, file)), { recursive: true })
        await writeFile(path.join(folder, file), text)
      } else if (language === 'sh') {
        for (const line of text.trim().split('\n')) await t.notThrowsAsync(type(line))
      }
    }
  })
}

test("the README's chat agent keeps a history for each key, and the node adds its API key", async (t) => {
  await type('caxton ask chat/bob "Who am I?" # → It is sunny')

  t.deepEqual(
    model.requests.map(({ body, authorization }) => [body.match(/"role"/g)?.length, authorization]),
    [1, 3, 1].map((messages) => [messages, 'Bearer sesame']),
  )
})

test('the typed agent compiles against the packed declarations', async (t) => {
  const tsc = path.join(root, 'node_modules/typescript/bin/tsc')
  const flags = `--noEmit --strict --module nodenext --types node --typeRoots '${root}/node_modules/@types'`

  t.is(await run(inFolder(`node '${tsc}' ${flags} cart.ts`), env), '')
})

test('bash completes commands and flags', async (t) => {
  const complete =
    'source <(caxton completion bash); set +e; COMP_WORDS=(caxton cluster upgrade start --can); COMP_CWORD=4; _caxton; echo $COMPREPLY'

  t.is(await run(inFolder(complete), env), '--canary-duration')
})

test('the desk follows a log that stays open, asks a model and calls a webhook', async (t) => {
  const calls: string[] = []
  const server = createServer(({ url, headers }, response) => {
    calls.push(`${url} ${headers.authorization}`)
    response.end(JSON.stringify({ choices: [{ message: { content: 'buy a larger disk' } }] }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  await type('caxton ask desk "resolve all"')
  await type(
    `DESK_MODEL_URL=${origin}/model DESK_MODEL_KEY=sesame DESK_WEBHOOK_URL=${origin}/hook caxton agent deploy node_modules/@clustor/caxton/examples/incident-desk`,
  )
  const sender = TestProcess.start(inFolder('exec caxton send intake -'), { env })
  t.teardown(async () => {
    await sender.finish()
  })

  sender.child.stdin?.write('\uFEFFPANIC: No space left on device\r\n')

  await until(() => calls, /model Bearer sesame.*hook/)
  await t.notThrowsAsync(type('caxton ask desk status # → buy a larger disk'))
})

test('the commands in the prose of the README work', async (t) => {
  await type('caxton completion bash # → complete')
  const { node } = (await (
    await fetch(`${env.CAXTON_SERVER?.split(',')[0]}/v1/agents/desk`)
  ).json()) as { node: string }
  await type(`kill -9 ${new RegExp(`${node} +pid (\\d+)`).exec(dev?.stdout ?? '')?.[1]}`)
  await t.notThrowsAsync(type('caxton ask desk status # → buy a larger disk'))
})
