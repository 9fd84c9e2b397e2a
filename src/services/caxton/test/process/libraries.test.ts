import path from 'node:path'
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import test from 'ava'
import type { StreamRow } from '../../api/streamed-ask.js'
import { nodeOf } from '../../state/key-placement.js'
import { inPackage, until } from '../support/commands.js'
import { startDev } from '../support/dev.js'
import { startModel } from '../support/model.js'
import type { ModelRequest } from '../support/model.js'

const libraries = ['openai', 'anthropic', 'vercel', 'langgraph']
const model = await startModel()
const answer = model.tokens.join('')
const { caxton, nodes, write, folder, stop } = await startDev('--no-sample')

test.after.always(async () => {
  model.close()
  await stop()
})

test.before(async () => {
  const agents = [...libraries, 'all'].map((name) => {
    const file = path.relative(folder, inPackage(`test/fixtures/libraries/${name}.js`))
    return [name, { file, env: { MODEL_URL: model.origin }, hosts: [model.origin] }] as const
  })
  await write('app.yaml', JSON.stringify({ agents: Object.fromEntries(agents) }))
  await caxton('agent', 'deploy', folder)
})

/** An `ask` with `stream`, as a client shows it. The content names the model, and so tells the requests of the turns apart. */
function askStreamed(
  api: string,
  receiver: string,
  id: string,
): { shown: string; rows: StreamRow[]; reply: Promise<unknown> } {
  const read = async (): Promise<unknown> => {
    const response = await fetch(`${api}/v1/ask`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({
        receiver,
        content: id,
        message_id: id,
        conversation_id: receiver.split('/')[0],
        stream: true,
      }),
    })
    for await (const line of createInterface(Readable.from(response.body as never))) {
      const row = JSON.parse(line) as StreamRow
      client.rows.push(row)
      if ('reply' in row) return row.reply.content
      client.shown = 'delta' in row ? client.shown + row.delta : ''
    }
    return client.rows.at(-1)
  }
  const client = { shown: '', rows: [] as StreamRow[], reply: read() }
  return client
}

const apiOf = (position: number): string => nodes[position % nodes.length]?.api ?? ''
const requestsOf = (id: string): ModelRequest[] =>
  model.requests.filter((each) => each.model === id)

/** A key of the agent `all` that chooses this library and runs on this node. */
function keyOn(position: number, library: string): string {
  const keyPlacement = { revision: 1, nodes: nodes.map(({ name }) => name) }
  for (let number = 0; ; number += 1) {
    const key = `${library}-${number}`
    if (nodeOf({ node: null, keyPlacement }, key) === nodes[position]?.name) return key
  }
}

/** Stops every final answer after its second token. @returns a function that lets them go on. */
function holdStreams(): () => void {
  let release = (): void => undefined
  const released = new Promise<void>((resolve) => (release = resolve))
  model.gate = (_, token) => (token === 2 ? released : undefined)
  return release
}

test.serial(
  'each library runs a tool loop, and its tokens reach a client on any node while the model speaks',
  async (t) => {
    const release = holdStreams()

    const clients = libraries.flatMap((name) =>
      nodes.map((_, node) => askStreamed(apiOf(node), `${name}/${node}`, `${name}-${node}`)),
    )
    await until(() => clients.map(({ shown }) => shown).join('|'), /^(It is \|){11}It is $/)
    release()

    for (const client of clients) {
      t.is(await client.reply, answer)
      t.is(client.shown, answer)
      t.false(client.rows.some((row) => 'reset' in row))
    }
    t.is(model.requests.length, 3 * clients.length)
  },
)

test.serial(
  '`caxton ask --stream` prints the answer once, and a refusal keeps its status',
  async (t) => {
    t.is(await caxton('ask', 'openai/cli', 'cli', '--stream'), answer)
    t.like(await askStreamed(apiOf(0), 'nobody', 'lost').reply, { code: 'agent-not-found' })
  },
)

test.serial(
  'after a kill in the middle of a stream, only the unfinished call is repeated',
  async (t) => {
    const victim = 0
    await until(() => caxton('agent', 'show', 'all', '--json'), /"key_nodes": \[(\s*"[^"]+",?){3}/)
    holdStreams()
    const clients = libraries.map((name) =>
      askStreamed(apiOf(victim + 1), `all/${keyOn(victim, name)}`, name),
    )
    await until(() => clients.map(({ shown }) => shown).join('|'), /^(It is \|){3}It is $/)

    model.gate = () => undefined
    model.tokens = ['Rain ', 'now']
    process.kill(nodes[victim]?.pid ?? NaN, 'SIGKILL')

    for (const [position, name] of libraries.entries()) {
      t.is(await clients[position]?.reply, 'Rain now')
      t.is(clients[position]?.shown, 'Rain now')
      const requests = requestsOf(name)
      t.deepEqual(
        requests.map(({ step }) => step),
        [0, 1, 2, 2],
      )
      t.deepEqual(requests[3], requests[2])
    }
    t.regex(await caxton('replay', 'all'), /4 of 4 turns match/)
  },
)
