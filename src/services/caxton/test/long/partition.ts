import type { ChildProcess } from 'node:child_process'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { stringify } from 'yaml'
import { HttpCaller } from '../../network/http-call.js'

const main = fileURLToPath(new URL('../../cli/main.js', import.meta.url))
const names = ['node-1', 'node-2', 'node-3'] as const
type Name = (typeof names)[number]

const ip = (...given: string[]): void => {
  execFileSync('ip', given, { stdio: 'ignore' })
}

/** Three nodes, each in a network namespace of its own, behind one bridge. Ways between them can be cut; the operator reaches all. */
class CutNetwork {
  readonly #prefix = `cx${process.pid}`
  readonly #folder: string
  readonly #children: ChildProcess[] = []
  #operator = new HttpCaller()

  private constructor(folder: string) {
    this.#folder = folder
  }

  static async open(): Promise<CutNetwork> {
    const network = new CutNetwork(await mkdtemp(path.join(tmpdir(), 'caxton-cut-')))
    ip('link', 'add', network.#bridge, 'type', 'bridge')
    ip('address', 'add', '10.77.0.254/24', 'dev', network.#bridge)
    ip('link', 'set', network.#bridge, 'up')
    const folder = path.join(network.#folder, 'ca')
    const caxton = (...given: string[]): void => {
      execFileSync(process.execPath, [main, 'security', ...given, '--output', folder])
    }
    const authority = ['--ca-cert', `${folder}/ca.crt`, '--ca-key', `${folder}/ca.key`]
    caxton('init-ca')
    caxton('gen-cert', '--node-id', 'operator', ...authority)
    const read = (name: string): string => readFileSync(path.join(folder, name), 'utf8')
    network.#operator = new HttpCaller({
      ca: read('ca.crt'),
      cert: read('operator.crt'),
      key: read('operator.key'),
    })
    for (const name of names) await network.#start(name)
    return network
  }

  get #bridge(): string {
    return `${this.#prefix}b`
  }

  address(name: Name): string {
    return `10.77.0.${names.indexOf(name) + 1}`
  }

  /** Packets between this node and the others get lost, in both directions. */
  cut(name: Name, verb: 'add' | 'delete' = 'add'): void {
    for (const other of names.filter((each) => each !== name)) {
      ip('-n', this.#namespace(name), 'route', verb, 'blackhole', `${this.address(other)}/32`)
      ip('-n', this.#namespace(other), 'route', verb, 'blackhole', `${this.address(name)}/32`)
    }
  }

  async call<Answer>(name: Name, route: string, body?: unknown): Promise<Answer> {
    const url = `https://${this.address(name)}:8080${route}`
    const options = { timeoutMs: 60_000 }
    const { body: answer } =
      body === undefined
        ? await this.#operator.get(url, options)
        : await this.#operator.post(url, body, options)
    return answer as Answer
  }

  async until(name: Name, route: string, holds: (answer: string) => boolean): Promise<void> {
    const end = Date.now() + 120_000
    for (;;) {
      const answer = await this.call(name, route).then(JSON.stringify, String)
      if (holds(answer)) return
      if (Date.now() > end) throw new Error(`${name} ${route} still says ${answer}`)
      await new Promise((resolve) => setTimeout(resolve, 200))
    }
  }

  async close(): Promise<void> {
    for (const child of this.#children) {
      child.kill('SIGKILL')
      if (child.exitCode === null && child.signalCode === null) await once(child, 'exit')
    }
    for (const name of names) ip('netns', 'delete', this.#namespace(name))
    ip('link', 'delete', this.#bridge)
    await rm(this.#folder, { recursive: true, force: true, maxRetries: 5 })
  }

  #namespace(name: Name): string {
    return `${this.#prefix}-${name}`
  }

  async #start(name: Name): Promise<void> {
    const namespace = this.#namespace(name)
    const outside = `${this.#prefix}v${names.indexOf(name)}`
    ip('netns', 'add', namespace)
    ip('link', 'add', outside, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace)
    ip('link', 'set', outside, 'master', this.#bridge, 'up')
    ip('-n', namespace, 'address', 'add', `${this.address(name)}/24`, 'dev', 'eth0')
    ip('-n', namespace, 'link', 'set', 'eth0', 'up')
    ip('-n', namespace, 'link', 'set', 'lo', 'up')
    const config = path.join(this.#folder, `${name}.yaml`)
    const members = Object.fromEntries(
      names.map((each) => [
        each,
        { cluster: `${this.address(each)}:7946`, api: `${this.address(each)}:8080` },
      ]),
    )
    await writeFile(
      config,
      stringify({
        node: { id: name, data_dir: path.join(this.#folder, name) },
        api: { listen: `${this.address(name)}:8080` },
        metrics: { listen: `${this.address(name)}:9090` },
        coordination: { cluster: { bind_addr: `${this.address(name)}:7946`, members } },
        security: {
          cluster: { mtls: { enabled: true, ca_cert: path.join(this.#folder, 'ca/ca.crt') } },
        },
      }),
    )
    const command = [process.execPath, main, 'server', 'start', '--config', config]
    const child = spawn('ip', ['netns', 'exec', namespace, ...command, '--end-with-stdin'], {
      stdio: ['pipe', 'ignore', process.env.CAXTON_TEST_LOG === undefined ? 'ignore' : 'inherit'],
    })
    this.#children.push(child)
  }
}

const collector = `export default ({ content }, ctx) => {
  const seen = ctx.state.get('seen') ?? []
  if (content === 'seen') return seen
  ctx.state.set('seen', [...seen, content])
}`

test('a minority queues writes, and each message counts once when the cut has healed', async (t) => {
  if (process.getuid?.() !== 0) {
    t.pass('network namespaces need root')
    return
  }
  t.timeout(600_000)
  const network = await CutNetwork.open()
  t.teardown(() => network.close())
  const send = (name: Name, from: number, to: number): Promise<{ queued?: boolean }> => {
    const messages = Array.from({ length: to - from }, (_, position) => ({
      message_id: `m${from + position}`,
      conversation_id: `from ${name}`,
      receiver: 'collector',
      content: from + position,
    }))
    return network.call(name, '/v1/messages', { messages })
  }
  const status = '/v1/cluster'
  const isWhole = (text: string): boolean => /HEALTHY.*"queued_writes":0.*"active":3/.test(text)
  for (const name of names) await network.until(name, status, isWhole)
  const code = Buffer.from(collector).toString('base64')
  await network.call('node-1', '/v1/agents', { agents: [{ name: 'collector', code }] })

  await send('node-3', 0, 50)
  await network.until('node-3', status, isWhole)
  network.cut('node-3')
  await network.until('node-3', status, (text) => text.includes('DEGRADED'))
  t.true((await send('node-3', 50, 100)).queued)
  await network.until('node-3', status, (text) => text.includes('"queued_writes":50'))
  await network.until('node-1', '/v1/partition', (text) => text.includes('"partitioned":true'))
  await send('node-1', 100, 150)
  // Sent on both sides under one id: only one of them may count.
  await send('node-1', 90, 100)

  network.cut('node-3', 'delete')
  await network.until('node-3', status, isWhole)
  const seen = async (): Promise<number[]> => {
    const body = { receiver: 'collector', content: 'seen' }
    return (await network.call<{ content?: number[] }>('node-2', '/v1/ask', body)).content ?? []
  }
  let found = await seen()
  for (const end = Date.now() + 60_000; found.length < 150 && Date.now() < end;)
    found = await seen()
  const ordered = (numbers: readonly number[]): number[] => [...numbers].sort((a, b) => a - b)
  t.deepEqual(
    ordered(found),
    Array.from({ length: 150 }, (_, position) => position),
  )
  // In order for each conversation.
  const early = found.filter((number) => number < 90)
  t.deepEqual(early, ordered(early))
})
