import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { setImmediate, setTimeout } from 'node:timers/promises'
import test from 'ava'
import { deploy } from '../api/agents.js'
import { lookUp, statusOf } from '../invocations/report.js'
import { readMessages } from '../messages/intake.js'
import { AgentLogs } from '../observe/agent-logs.js'
import { localNodeId, startLocalNode } from '../sdk/local-node.js'
import type { LocalNode } from '../sdk/local-node.js'
import type { Command } from '../state/commands.js'
import { AgentMachine } from '../state/machine.js'
import { until } from './support/commands.js'
import { seeded } from './support/seeded.js'

/** SAGA_SEEDS=1-200 makes a campaign of it. A seed fixes the programs and the faults; threads decide where each fault strikes. */
const [first = 1, last = first] = (process.env.SAGA_SEEDS ?? '1').split('-').map(Number)
const sagaCount = 40
const faults = ['kill', 'deploy', 'settings', 'replay', 'cancel', 'suspend'] as const

/** Runs the tree in its message. Every request carries the prompt, the env, the state, the clock and earlier answers. */
const sourceOf = (
  prompt: number,
): string => `export default async ({ content: { tree, id } }, ctx) => {
  const history = (ctx.state.get('history') ?? '') + id
  ctx.state.set('history', history)
  let known = ''
  const post = async (path, options) => {
    const body = [${prompt}, ctx.env.TONE, history, ctx.now, Math.random(), known].join()
    const { ok, body: text } = await ctx.fetch('https://bank.test/' + id + path, { method: 'POST', body, ...options })
    if (!ok) throw new Error('refused')
    known = text
  }
  const both = async (runs) => {
    const failed = (await Promise.allSettled(runs)).find(({ status }) => status === 'rejected')
    if (failed) throw failed.reason
  }
  const run = async ([kind, left, right], path) => {
    if (kind === 'post') return post(path)
    if (kind === 'sleep') return Promise.race([ctx.sleep(5), ctx.signal('never')])
    const ask = (tree, options) => ctx.ask('saga/' + id + path, { tree, id: id + path + '/child' }, { ...options, cancelWithCaller: true })
    if (kind === 'ask') return ask(['saga', ['post'], ['post']])
    if (kind === 'hasty-ask') return ask(['then', ['sleep'], ['post']], { timeoutMs: 1 + 500 * Math.random() })
    if (kind === 'hasty-post') return post(path, { timeoutMs: 200, retry: { delayMs: 300 }, headers: { hasty: 'yes' } })
    if (kind === 'aborted-post') return post(path, { signal: AbortSignal.timeout(200), headers: { hasty: 'yes' } })
    if (kind === 'all') return both([run(left, path + '/0'), run(right, path + '/1')])
    if (kind === 'fallback') return run(left, path + '/0').catch(() => run(right, path + '/1'))
    try {
      await run(left, path + '/0')
      await run(right, path + '/1')
    } catch (error) {
      if (kind === 'saga') await post(path + '/undo')
      throw error
    }
  }
  await run(tree, '')
}`

const addressOf = (number: number): string => `saga/${number % (sagaCount * 0.75)}`

function treeOf(random: () => number, depth: number): unknown[] {
  const kinds =
    depth === 0
      ? ['post', 'post', 'post', 'post', 'sleep', 'ask', 'hasty-ask', 'hasty-post', 'aborted-post']
      : ['saga', 'saga', 'then', 'all', 'fallback']
  const kind = kinds[Math.floor(random() * kinds.length)]
  return depth === 0 ? [kind] : [kind, treeOf(random, depth - 1), treeOf(random, depth - 1)]
}

/** The real sandbox, delivery and state machine, and a bank that often fails or hangs, also after it has taken a request. */
class Rig {
  readonly requests: {
    readonly path: string
    readonly key: string | null
    readonly body: string
  }[] = []
  /** The paths of requests that were sent again after they had been aborted. */
  readonly resent: string[] = []
  /** By path and body. A restart or a replay may send them again. */
  readonly #hung = new Map<string, Request>()
  readonly #random: () => number
  #machine = new AgentMachine()
  #node = this.#start()
  #prompt = 0
  #tone = 0

  constructor(seed: number) {
    this.#random = seeded(Math.imul(seed, 0x9e3779b1))
  }

  get isIdle(): boolean {
    return this.#machine.residents.get('saga')?.totals.waiting === 0
  }

  get reasons(): string[] {
    return this.#machine.post.ledger.deadLetters().map(({ reason }) => reason)
  }

  /** Two messages share each key, so a replay may find another state. */
  async begin(): Promise<void> {
    await this.#deploy()
    await this.#commit({
      kind: 'place',
      at: 0,
      moves: [{ agent: 'saga', epoch: 1, to: localNodeId }],
    })
    const messages = Array.from({ length: sagaCount }, (_, number) => ({
      receiver: addressOf(number),
      message_id: `m${number}`,
      content: { tree: treeOf(this.#random, 3), id: `m${number}` },
    }))
    await this.#node.delivery.router.send(readMessages(messages))
  }

  async disturb(): Promise<void> {
    const plan = [...faults, ...faults].map((fault) => ({ fault, order: this.#random() }))
    for (const { fault } of plan.sort((left, right) => left.order - right.order)) {
      const count = this.requests.length + 15
      await until(() => this.requests.length >= count || this.isIdle)
      await this.inject(fault)
    }
  }

  async inject(fault: (typeof faults)[number]): Promise<void> {
    const at = Date.now()
    if (fault === 'deploy') this.#prompt += 1
    if (fault === 'settings') this.#tone += 1
    if (fault === 'deploy' || fault === 'settings') await this.#deploy()
    if (fault === 'kill') await this.#restart()
    if (fault === 'replay') await this.#replay()
    if (fault === 'suspend')
      for (const wanted of ['suspended', 'running'] as const)
        await this.#commit({ kind: 'want', at, agents: ['saga'], wanted })
    if (fault !== 'cancel') return
    const running = [...(this.#machine.residents.get('saga')?.instances.values() ?? [])]
    for (const { address, begun: message } of running.filter(() => this.#random() < 0.1))
      if (message !== undefined)
        await this.#commit({ kind: 'cancel', format: 3, at, address, message, force: false })
  }

  /** Takes a backup, and restores it after some more requests. @returns the requests of the history that it has discarded. */
  async restore(): Promise<Rig['requests']> {
    await this.#node.close()
    const bytes = await buffer(this.#machine.snapshot())
    const keptCount = this.requests.length
    this.#node = this.#start()
    await until(() => this.requests.length >= keptCount + 60 || this.isIdle)
    await this.#commit({ kind: 'want', at: 0, agents: ['saga'], wanted: 'suspended' })
    await this.#restart()
    const sha256 = hash('sha256', bytes)
    await this.#node.delivery.proposals.storeCode({
      sha256,
      offset: 0,
      totalBytes: bytes.length,
      bytes,
    })
    check(this.requests)
    const discarded = this.requests.splice(keptCount)
    await this.#commit({ kind: 'restore', at: Date.now(), sha256 })
    const epoch = this.#machine.residents.get('saga')?.agent.epoch ?? 0
    await this.#commit({ kind: 'place', at: 0, moves: [{ agent: 'saga', epoch, to: localNodeId }] })
    return discarded
  }

  checkStatuses(): void {
    for (let number = 0; number < sagaCount; number += 1) {
      const found = lookUp(this.#machine, { address: addressOf(number), message: `m${number}` })
      assert.match(
        String(found && statusOf(this.#machine, found)),
        /^(completed|failed|cancelled)$/,
      )
    }
    for (const { message_id: id, reply } of this.#machine.post.records?.saveChunks().flat() ?? [])
      assert.ok(reply, `${id} has no result`)
  }

  close(): Promise<void> {
    return this.#node.close()
  }

  #commit(command: Command): Promise<unknown> {
    return this.#node.delivery.proposals.settle(command)
  }

  async #deploy(): Promise<void> {
    const { pool, delivery } = this.#node
    const agent = {
      name: 'saga',
      code: btoa(sourceOf(this.#prompt)),
      env: { TONE: String(this.#tone) },
      hosts: ['bank.test'],
      retry: { attempts: 2, delayMs: 2 },
    }
    await deploy({ pool, proposals: delivery.proposals, machine: this.#machine, format: 5 }, [
      agent,
    ])
  }

  /** Only a replay runs on other code or state, so nothing else may depart from its journal. */
  async #replay(): Promise<void> {
    for (const { message, journal } of this.#machine.post.ledger.deadLetters()) {
      const earliest = journal?.find(({ kind }) => kind === 'replay' || kind === 'divergence')
      assert.notEqual(
        earliest?.kind,
        'divergence',
        `${message.message_id} departed from its journal`,
      )
    }
    await this.#commit({ kind: 'revive', at: Date.now(), conversation: null, since: 0 })
    this.#hung.clear()
  }

  async #restart(): Promise<void> {
    await this.#node.close()
    const machine = new AgentMachine()
    await machine.restore(Readable.from([await buffer(this.#machine.snapshot())]))
    assert.equal(machine.digest(), this.#machine.digest(), 'the snapshot differs from the state')
    this.#machine = machine
    this.#node = this.#start()
  }

  #start(): LocalNode {
    this.#hung.clear()
    const respond = async (request: Request): Promise<Response> => {
      const seen = {
        path: new URL(request.url).pathname,
        key: request.headers.get('idempotency-key'),
        body: '',
      }
      this.requests.push(seen)
      const body = await request.text()
      seen.body = body.replace(/,\d{13},/, ',')
      if (this.#hung.get(seen.path + body)?.signal.aborted === true) this.resent.push(seen.path)
      else if (request.headers.has('hasty') && this.#random() < 0.5) {
        this.#hung.set(seen.path + body, request)
        await once(request.signal, 'abort')
      }
      const luck = this.#random()
      await setImmediate()
      if (luck < 0.15) throw new Error('connection reset')
      return new Response(String(luck), { status: luck < 0.3 ? 503 : luck < 0.35 ? 402 : 200 })
    }
    const onApplied = (): void => undefined
    const node = startLocalNode({
      machine: this.#machine,
      logs: new AgentLogs(),
      respond,
      onApplied,
    })
    delayCommits(node)
    return node
  }
}

/** In a cluster, a read or a request can overtake an entry that was proposed before it. */
function delayCommits({ delivery: { proposals } }: LocalNode): void {
  const propose = proposals.propose.bind(proposals)
  proposals.propose = (command) => setTimeout(2).then(() => propose(command))
}

function check(requests: Rig['requests']): void {
  const keys = new Map<string, string | null>()
  const undone: string[] = []
  for (const { path, key } of requests) {
    assert.equal(key, keys.get(path) ?? key, `${path} was sent under two keys`)
    keys.set(path, key)
    const scope = undone.find((each) => path.startsWith(each) && path !== `${each}undo`)
    assert.equal(scope, undefined, `${path} followed its compensation`)
    if (path.endsWith('/undo')) undone.push(path.slice(0, -'undo'.length))
  }
  assert.equal(new Set(keys.values()).size, keys.size, 'two effects share a key')
}

/** @returns how many calls the restore has repeated. */
function checkRestore(discarded: Rig['requests'], kept: Rig['requests']): number {
  const repeated = discarded.filter(({ path, body, key }) => {
    assert.equal(
      kept.find((each) => each.key === key)?.path ?? path,
      path,
      `another call got the key of ${path}`,
    )
    const again = kept.find((each) => each.path === path)
    if (again?.body === body)
      assert.equal(again.key, key, `${path} got another key after the restore`)
    return again?.body === body
  })
  return repeated.length
}

test('under kills, restores, deployments, cancellations, deadlines and replays, no effect has two keys or follows its compensation', async (t) => {
  const totals = { requests: 0, compensations: 0, departures: 0, repetitions: 0 }

  for (let seed = first; seed <= last; seed += 1) {
    t.timeout(300_000)
    const rig = new Rig(seed)
    try {
      await rig.begin()
      await until(() => rig.requests.length >= 10 * ((seed - 1) % 3))
      const discarded = await rig.restore()
      await rig.disturb()
      await until(() => rig.isIdle)
      await rig.inject('replay')
      await until(() => rig.isIdle)
      check(rig.requests)
      assert.deepEqual(rig.resent, [], 'a request was sent again after its deadline')
      rig.checkStatuses()
      totals.repetitions += checkRestore(discarded, rig.requests)
    } catch (cause) {
      throw new Error(`seed ${seed}: ${(cause as Error).message}`, { cause })
    } finally {
      await rig.close()
    }
    totals.requests += rig.requests.length
    totals.compensations += rig.requests.filter(({ path }) => path.endsWith('/undo')).length
    totals.departures += rig.reasons.filter((reason) => reason.includes('departs')).length
  }

  t.log(totals)
  t.true(Object.values(totals).every((count) => count > 0))
})
