import assert from 'node:assert/strict'
import { statSync } from 'node:fs'
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'

import { until } from '../../../src/testing.js'
import { clockAfter } from '../scenario.js'
import type { Scenario, Site } from '../scenario.js'

interface Instance {
  readonly state: unknown
  readonly next_timers: readonly { readonly id: string }[]
}

const caxton = (site: Site, words: string): Promise<string> =>
  site.run(`caxton ${words}`, { CAXTON_SERVER: `http://${site.host}:7440` })
const examples = ['incident-desk', 'echo/echo.wasm', 'word-count/count.wasm']
const notes = `export default (message, ctx) => {
  const kept = ctx.state.get('notes') ?? []
  if (message.content !== 'list') ctx.state.set('notes', [...kept, message.content])
  return kept.join()
}
`
const cart = `export default ({ content }, ctx) => {
  ctx.state.set('items', [...(ctx.state.get('items') ?? []), content])
  ctx.after(20 * 365 * 86_400_000, 'expired', { id: 'expiry' })
  return \`\${ctx.key} \${content} \${Math.random()}\`
}
`
const trip = `export default async ({ content }, ctx) => {
  if (content === 'outcome') return ctx.state.get('outcome')
  const booking = await ctx.ask('cart/trip-' + ctx.key, content)
  const waited = content === 'sleep' ? ctx.sleep(20 * 365 * 86_400_000) : ctx.signal('approval')
  ctx.state.set('outcome', [booking, await waited.catch((error) => error.name)])
}
`
const picky = `export default ({ content }, ctx) => {
  if (content === 'open') ctx.state.set('taken', [])
  const taken = ctx.state.get('taken')
  if (taken === undefined) throw new ctx.FinalError('closed')
  if (content !== 'open' && content !== 'list') ctx.state.set('taken', [...taken, content].sort())
  return taken.join()
}
`
const hasRecords = (site: Site): boolean => site.isSince('b498c75f')
const hasInvocations = (site: Site): boolean => site.isSince('20e631eb')
const hasKeys = (site: Site): boolean => site.isSince('f03d8f4b')

/** One caxton node that runs the release's examples, with the state of agents, keyed instances, timers, waiting invocations,
 *  results, dead letters and emergency orders in a snapshot and in the log after it. */
export const caxtonScenario: Scenario = {
  name: 'caxton',
  isIn: (build) => build.has('src/services/caxton'),

  async create(site) {
    await cp(path.join(site.build.root, 'src/services/caxton/examples'), site.path('examples'), {
      recursive: true,
    })
    await writeFile(site.path('notes.js'), notes)
    await this.start(site, 'data')
    for (const example of examples) await caxton(site, `agent deploy examples/${example}`)
    await caxton(site, 'agent deploy notes.js')
    await caxton(site, 'send intake --demo')
    await caxton(site, 'ask notes early')
    await until(async () => (await caxton(site, 'ask desk status')).includes('1200 lines'))
    if (hasKeys(site)) {
      await writeFile(site.path('cart.js'), cart)
      await caxton(site, 'agent deploy cart.js')
      for (const key of ['ann', 'bob']) await addToCart(site, key, 'tea')
      await caxton(site, 'emergency stop --all-agents')
      await caxton(site, 'emergency resume')
    }
    if (hasInvocations(site)) {
      await writeFile(site.path('trip.js'), trip)
      await caxton(site, 'agent deploy trip.js')
      await beginTrip(site, 'early', 'signal')
      await beginTrip(site, 'asleep', 'sleep')
    }
    if (hasRecords(site)) {
      await writeFile(site.path('picky.js'), picky)
      await caxton(site, 'agent deploy picky.js')
      await leaveDeadLetter(site, 'early')
    }
    await site.run('clustor snapshot create --data-dir=data/raft --partition=caxton')
    if (hasInvocations(site)) await beginTrip(site, 'late', 'signal')
    if (hasKeys(site)) {
      for (const key of ['ann', 'cy']) await addToCart(site, key, 'milk')
      await caxton(site, 'agent delete cart/bob')
    }
    if (hasRecords(site)) await leaveDeadLetter(site, 'late')
    await caxton(site, 'ask notes late')
    const created = await caxton(site, 'backup create --destination backup --compress')
    await writeFile(site.path('backup-id'), /backup-\d[\w-]+/.exec(created)?.[0] ?? '')
  },

  async restore(site) {
    const id = await readFile(site.path('backup-id'), 'utf8')
    await mkdir(site.path('restored'))
    await caxton(site, `backup restore --id ${id} --source backup --target restored`)
  },

  async start(site, source) {
    const { host } = site
    const config = {
      node: { id: 'node-1', data_dir: source, workers: 1 },
      api: { listen: `${host}:7440` },
      metrics: { listen: `${host}:7443` },
      coordination: { cluster: { bind_addr: `${host}:7442` } },
    }
    await writeFile(site.path('config.yaml'), JSON.stringify(config))
    // Results expire after a day. The archive keeps the time of this file, which is the last to be recorded.
    const recorded = statSync(site.path('expected.json'), { throwIfNoEntry: false })
    const clock = hasRecords(site) && recorded !== undefined ? clockAfter(recorded.mtimeMs) : {}
    site.serve('caxton server start --bootstrap --config config.yaml', clock)
    await until(async () => (await caxton(site, 'cluster status')).includes('Leader: node-1'))
  },

  read: async (site) => ({
    notes: await until(() => caxton(site, 'ask notes list')),
    incidents: await caxton(site, 'ask desk status'),
    echo: await caxton(site, 'ask echo hello'),
    ...(hasKeys(site) && { carts: await readCarts(site) }),
  }),

  async write(site) {
    for (const example of examples) await caxton(site, `agent deploy examples/${example}`)
    await caxton(site, 'ask count word')
    await caxton(site, 'ask notes new')
    if (hasKeys(site)) await addToCart(site, 'ann', 'sugar')
    if (hasInvocations(site)) await finishTrips(site)
    if (hasRecords(site)) await replayDeadLetters(site)
  },
}

async function leaveDeadLetter(site: Site, content: string): Promise<void> {
  await call(site, '/v1/messages', { receiver: 'picky', message_id: content, content })
  await until(async () => {
    const failed = await call(site, '/v1/invocations?agent=picky&status=failed')
    return JSON.stringify(failed).includes(content)
  })
}

/** @throws unless each recorded dead letter is delivered once. */
async function replayDeadLetters(site: Site): Promise<void> {
  await caxton(site, 'ask picky open')
  await caxton(site, 'queue replay')
  await until(async () => {
    assert.equal((await caxton(site, 'ask picky list')).trim(), 'early,late')
    return true
  })
}

async function beginTrip(site: Site, key: string, waitsFor: 'signal' | 'sleep'): Promise<void> {
  await caxton(site, `send trip/${key} ${waitsFor}`)
  await until(async () => {
    const waiting = await call(site, '/v1/invocations?agent=trip&status=waiting')
    return JSON.stringify(waiting).includes(`trip/${key}@`)
  })
}

/** @throws unless each waiting turn continues from its journal, without booking again. */
async function finishTrips(site: Site): Promise<void> {
  for (const key of ['early', 'late']) {
    await call(site, '/v1/invocations/signal', {
      id: `trip/${key}`,
      name: 'approval',
      content: 'yes',
    })
  }
  await call(site, '/v1/invocations/cancel', { id: 'trip/asleep' })
  for (const [key, outcome] of Object.entries({
    early: 'yes',
    late: 'yes',
    asleep: 'CancelledError',
  })) {
    const question = { receiver: `trip/${key}`, content: 'outcome' }
    const { content } = await call<{ content: unknown[] }>(site, '/v1/ask', question)
    const { state } = await call<Instance>(site, `/v1/agents/cart/keys/trip-${key}`)
    assert.equal(content[1], outcome)
    assert.deepEqual(state, { items: [key === 'asleep' ? 'sleep' : 'signal'] })
  }
}

/** A repeated message gets its first reply, whose random number shows that the agent has not run again. */
async function readCarts(site: Site): Promise<object> {
  const replies = [await addToCart(site, 'ann', 'tea'), await addToCart(site, 'cy', 'milk')]
  const { keys } = await call<{ keys: { key: string }[] }>(site, '/v1/agents/cart/keys')
  const instances: object[] = []
  for (const { key } of keys) {
    const found = await call<Instance>(site, `/v1/agents/cart/keys/${key}`)
    instances.push({ key, state: found.state, timers: found.next_timers.map(({ id }) => id) })
  }
  return { replies, instances }
}

async function addToCart(site: Site, key: string, item: string): Promise<unknown> {
  const message = { receiver: `cart/${key}`, message_id: item, content: item }
  return (await until(() => call<{ content: unknown }>(site, '/v1/ask', message))).content
}

async function call<Answer>(site: Site, route: string, body?: object): Promise<Answer> {
  const headers = { 'content-type': 'application/json' }
  const post = { method: 'POST', headers, body: JSON.stringify(body) }
  const response = await fetch(`http://${site.host}:7440${route}`, body === undefined ? {} : post)
  if (!response.ok) throw new Error(`${route}: HTTP ${response.status}: ${await response.text()}`)
  return (await response.json()) as Answer
}
