/** Measures the README's chat agent on three local nodes: over HTTP, with the OpenAI SDK, streamed from a mock model to the clients. */
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { Server, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { ApiClient } from '../cli/api-client.js'
import { bundle } from '../cli/bundle.js'
import { planCluster, startNodes } from '../cli/dev-cluster.js'
import type { DevCluster } from '../cli/dev-cluster.js'
import { ConfigError } from '../config/config.js'
import { CaxtonClient } from '../sdk/client.js'

export interface ChatOptions {
  readonly dir: string
  readonly chats: number
  readonly waiting: number
  /** The `bin/caxton.js` of another build. */
  readonly against?: string | undefined
}

export interface ChatRow {
  readonly build: string
  readonly tokensPerSecond: number
  /** Of all three nodes together. */
  readonly tokenMicros: number
  readonly busiestNodeShare: number
}

export interface ChatReport {
  readonly rows: readonly ChatRow[]
  /** The growth of the resident memory of the node that grew most. */
  readonly waiting: { readonly count: number; readonly grownBytes: number }
}

const tokenCount = 300
const tokenMs = 20
const chatsAtOnce = 30
/** /proc counts processor time in hundredths of a second. */
const tickMicros = 10_000

const chatSource = `import OpenAI from 'openai'
export default async ({ content }, ctx) => {
  const openai = new OpenAI({ baseURL: ctx.env.BASE_URL, apiKey: 'none' })
  const messages = [...(ctx.state.get('history') ?? []), { role: 'user', content }]
  const stream = openai.chat.completions.stream({ model: 'mock', messages })
  const answer = await stream.on('content', (delta) => ctx.write(delta)).finalContent()
  ctx.state.set('history', [...messages, { role: 'assistant', content: answer }].slice(-40))
  return answer
}`

export async function benchChat({
  dir,
  chats,
  waiting,
  against,
}: ChatOptions): Promise<ChatReport> {
  const code = await bundle('the chat agent', {
    stdin: { contents: chatSource, resolveDir: process.cwd() },
  }).catch(() => {
    throw new ConfigError(
      'this benchmark needs the OpenAI SDK; run `npm install openai@6` in this folder',
    )
  })
  const model = await startModel()
  const origin = `http://127.0.0.1:${(model.address() as AddressInfo).port}`
  const agent = { name: 'chat', code, hosts: [origin], env: { BASE_URL: origin } }
  try {
    const measure = (cluster: DevCluster): ReturnType<typeof chat> => chat(cluster, agent, chats)
    const rows = [{ build: 'this', ...(await withCluster(dir, undefined, measure)) }]
    if (against !== undefined)
      rows.push({ build: 'other', ...(await withCluster(dir, against, measure)) })
    // The memory that the chats give back would hide what the waiting turns take.
    return { rows, waiting: await withCluster(dir, undefined, (cluster) => wait(cluster, waiting)) }
  } finally {
    model.close().closeAllConnections()
  }
}

async function withCluster<Result>(
  dir: string,
  program: string | undefined,
  measure: (cluster: DevCluster) => Promise<Result>,
): Promise<Result> {
  const folder = await mkdtemp(path.join(dir, 'caxton-bench-'))
  const cluster = await planCluster(folder, 0, { program })
  try {
    await startNodes(cluster)
    return await measure(cluster)
  } finally {
    await cluster.stopAll()
    await rm(folder, { recursive: true, force: true })
  }
}

const serversOf = (cluster: DevCluster): string[] => cluster.nodes.map(({ api }) => api)

async function chat(
  cluster: DevCluster,
  agent: object,
  count: number,
): Promise<Omit<ChatRow, 'build'>> {
  const api = new ApiClient(serversOf(cluster), undefined)
  await api.post('/v1/agents', { agents: [agent] })
  const clients = serversOf(cluster).map((server) => new CaxtonClient({ servers: [server] }))
  const converse = async (first: number, end: number): Promise<void> => {
    let next = first
    const user = async (_: unknown, position: number): Promise<void> => {
      const client = clients[position % clients.length] as CaxtonClient
      while (next < end) {
        let text = ''
        for await (const event of client.stream('chat', 'hi', {
          key: `user-${next++}`,
          timeoutMs: 600_000,
        }))
          text = event.type === 'delta' ? text + event.text : event.type === 'reset' ? '' : text
        if (text !== 'word '.repeat(tokenCount))
          throw new Error(`a chat streamed ${text.length} characters`)
      }
    }
    await Promise.all(Array.from({ length: chatsAtOnce }, user))
  }
  // The first round loads the SDK on every worker.
  await converse(-chatsAtOnce, 0)
  const [start, before] = [performance.now(), await processorMicrosOf(cluster)]
  await converse(0, count)
  const [ms, micros] = [performance.now() - start, (await processorMicrosOf(cluster)) - before]
  const { rows } = await api.get<{ rows: { count: number }[] }>('/v1/slow?threshold=0ms')
  const turns = rows.map((row) => row.count)
  return {
    tokensPerSecond: (1_000 * count * tokenCount) / ms,
    tokenMicros: micros / (count * tokenCount),
    busiestNodeShare: Math.max(...turns) / turns.reduce((sum, each) => sum + each, 0),
  }
}

async function wait(cluster: DevCluster, count: number): Promise<ChatReport['waiting']> {
  const api = new ApiClient(serversOf(cluster), undefined)
  const memory = async (): Promise<number[]> => {
    const { rows } = await api.post<{ rows: { after: number }[] }>('/v1/memory/gc')
    return rows.map(({ after }) => after)
  }
  const code = btoa(`export default (_, ctx) => ctx.signal('approval')`)
  await api.post('/v1/agents', { agents: [{ name: 'approval', code }] })
  const before = await memory()
  for (let sent = 0; sent < count; sent += 500) {
    const length = Math.min(500, count - sent)
    const messages = Array.from({ length }, (_, n) => ({ receiver: `approval/${sent + n}` }))
    await api.post('/v1/messages', { messages })
  }
  const has = async (status: string): Promise<boolean> =>
    (await api.get<{ invocations: unknown[] }>(`/v1/invocations?status=${status}`)).invocations
      .length > 0
  do await delay(1_000)
  while ((await has('queued')) || (await has('running')))
  const grown = (await memory()).map((bytes, position) => bytes - (before[position] ?? 0))
  return { count, grownBytes: Math.max(...grown) }
}

async function processorMicrosOf(cluster: DevCluster): Promise<number> {
  let ticks = 0
  for (const pid of cluster.nodes.flatMap(({ name }) => cluster.pidOf(name) ?? [])) {
    const stat = await readFile(`/proc/${pid}/stat`, 'utf8')
    const [user, system] = stat
      .slice(stat.lastIndexOf(')') + 2)
      .split(' ')
      .slice(11)
    ticks += Number(user) + Number(system)
  }
  return ticks * tickMicros
}

async function startModel(): Promise<Server> {
  const event = (delta: object, reason: string | null): string => {
    const choices = [{ index: 0, delta, finish_reason: reason }]
    const chunk = {
      id: 'chatcmpl-1',
      object: 'chat.completion.chunk',
      created: 1,
      model: 'mock',
      choices,
    }
    return `data: ${JSON.stringify(chunk)}\n\n`
  }
  const speak = async (response: ServerResponse): Promise<void> => {
    response.writeHead(200, { 'content-type': 'text/event-stream' })
    for (let token = 0; token < tokenCount; token += 1) {
      response.write(event({ role: 'assistant', content: 'word ' }, null))
      await delay(tokenMs)
    }
    response.end(`${event({}, 'stop')}data: [DONE]\n\n`)
  }
  const server = createServer((request, response) => {
    request.resume()
    speak(response).catch(() => response.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}
