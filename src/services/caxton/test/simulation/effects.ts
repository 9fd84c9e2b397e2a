import assert from 'node:assert/strict'
import { hashOf } from '../../base/hash.js'
import type { Call, Ran, SandboxPlan } from '../../sandbox/protocol.js'
import type { Message } from '../../state/types.js'
import { seeded } from '../support/seeded.js'
import type { Workload } from './workload.js'
import type { World } from './world.js'

interface Context {
  readonly call: (call: object) => Promise<unknown>
  /** What every request carries: the clock, the seed and the state. */
  readonly stamp: string
}

/** A step of a random program. It gets all that the agent has learned so far, and returns more. */
type Step = (context: Context, known: string) => Promise<string>

/** Draws a program that races, fans out, falls back, sleeps and asks. Each request has a path of its own. */
function programOf(random: () => number, path: string, depth: number): Step {
  const pair = (): [Step, Step] => [
    programOf(random, `${path}/0`, depth - 1),
    programOf(random, `${path}/1`, depth - 1),
  ]
  const kinds =
    depth === 0
      ? ['post', 'post', 'post', 'ask', 'sleep']
      : ['then', 'then', 'race', 'all', 'fallback']
  const kind = kinds[Math.floor(random() * kinds.length)]
  if (kind === 'post') return (context, known) => post(context, path, known)
  if (kind === 'sleep') return ({ call }) => call({ op: 'sleep', ms: 100 }).then(() => path)
  if (kind === 'ask') {
    const to = `bank/${Math.floor(random() * 3)}`
    return ({ call, stamp }, known) =>
      call({ op: 'ask', to, content: { path, stamp, known } }).then(String)
  }
  const [first, second] = pair()
  if (kind === 'then') return async (context, known) => second(context, await first(context, known))
  if (kind === 'fallback')
    return (context, known) => first(context, known).catch(() => second(context, `${known}!`))
  return async (context, known) => {
    const both = [first(context, known), second(context, known)]
    return kind === 'race' ? Promise.race(both) : (await Promise.all(both)).join()
  }
}

async function post({ call, stamp }: Context, url: string, known: string): Promise<string> {
  const request = {
    op: 'fetch',
    url,
    method: 'POST',
    headers: {},
    body: `${stamp} ${hashOf(known)}`,
  }
  const { status, body } = (await call(request)) as { status: number; body: string }
  if (status !== 200) throw new Error('the host is busy')
  return body
}

interface Run {
  history: string
  readonly waiting: Map<number, (answer: string) => void>
  calls: Call[]
  outcome?: Ran | undefined
}

/** Runs the programs as a sandbox would, and loses one at any step. */
class ProgramPool {
  readonly #runs = new Map<string, Run>()
  readonly #world: World
  readonly #delay: () => Promise<void>

  constructor(world: World, delay: () => Promise<void>) {
    this.#world = world
    this.#delay = delay
  }

  has(name: string): boolean {
    return this.#runs.has(name)
  }

  drop(name: string): void {
    this.#runs.delete(name)
  }

  async run(
    name: string,
    given: { messages: [Message]; at: number; seeds: [string]; plan: SandboxPlan | null },
  ): Promise<Ran[]> {
    const history = given.plan === null ? this.#runs.get(name)?.history : given.plan.state[0]?.[1]
    const run: Run = { history: history ?? '', waiting: new Map(), calls: [] }
    this.#runs.set(name, run)
    let count = 0
    const call = (request: object): Promise<unknown> =>
      new Promise<string>((resolve) => {
        count += 1
        run.waiting.set(count, resolve)
        run.calls.push({ ...request, id: count } as Call)
      }).then((text) => {
        const { value, error } = JSON.parse(text) as { value?: unknown; error?: string }
        if (error !== undefined) throw new Error('the call failed')
        return value
      })
    handle(run, given.messages[0], {
      call,
      stamp: `${given.at} ${given.seeds[0]} ${run.history}`,
    }).then(
      (outcome) => (run.outcome = outcome),
      (error: unknown) => (run.outcome = { kind: 'failed', error: String(error), tookMs: 0 }),
    )
    const ran = await this.#step(name, run)
    return ran === null ? [] : [ran]
  }

  answer(name: string, call: number, text: string): Promise<Ran | null> {
    const run = this.#runs.get(name)
    run?.waiting.get(call)?.(text)
    run?.waiting.delete(call)
    return this.#step(name, run)
  }

  async #step(name: string, run: Run | undefined): Promise<Ran | null> {
    await this.#delay()
    if (this.#world.chance(0.03)) this.drop(name)
    if (run === undefined || !this.has(name)) return null
    if (run.outcome?.kind === 'failed') this.drop(name)
    if (run.outcome?.kind === 'failed' || (run.outcome !== undefined && run.waiting.size === 0))
      return run.outcome
    return { kind: 'waiting', calls: run.calls.splice(0), notices: [], tookMs: 0 }
  }
}

/** Only instances with a key have state: those without one handle other messages between two tries. */
async function handle(run: Run, message: Message, context: Context): Promise<Ran> {
  const { message_id: id, receiver, sender } = message
  const done = { kind: 'done', notices: [], tookMs: 0 } as const
  if (receiver.startsWith('bank'))
    return { ...done, state: [], sends: [{ to: sender, content: id, inReplyTo: id }] }
  const path = `${receiver} ${id}`
  const known = await programOf(
    seeded(hashOf(path + String(message.content))),
    path,
    3,
  )(context, '')
  await post(context, `${path} book`, known)
  if (!receiver.includes('/')) return { ...done, state: [], sends: [] }
  run.history += `${id} `
  return { ...done, state: [['history', run.history]], sends: [] }
}

/** Random agents call a host that fails now and then, and that recognizes a repeated key. */
export class Effects implements Workload {
  readonly agents = ['shop', 'bank']
  readonly mailboxes = [8, 1_000]
  readonly #world: World
  /** By URL. */
  readonly #keys = new Map<string, Set<string>>()
  readonly #answers = new Map<string, string>()
  /** By message. */
  readonly #refusals = new Map<string, number>()
  #repeated = 0

  constructor(world: World) {
    this.#world = world
    world.gateOpensAt = 0
  }

  newPool(delay: () => Promise<void>): object {
    return new ProgramPool(this.#world, delay)
  }

  /** All clients use the same ids, each for receivers of its own. */
  addressOf(client: string, number: number): object {
    const receiver = client === 'n1' ? 'shop' : `shop/${client}-${number % 3}`
    return {
      receiver,
      message_id: `${this.#world.seed}-${number}`,
      conversation_id: `${client}-${number % 6}`,
    }
  }

  fetch({ url }: { url: string }, key: string): unknown {
    this.#keys.set(url, (this.#keys.get(url) ?? new Set<string>()).add(key))
    const message = /^\S+ [^/ ]+/.exec(url)?.[0] ?? ''
    const refusals = this.#refusals.get(message) ?? 0
    if (this.#answers.has(key)) {
      this.#repeated += 1
    } else if (refusals < 3 && this.#world.random() < 0.1) {
      this.#refusals.set(message, refusals + 1)
      if (this.#world.random() < 0.5) throw new Error('connection reset')
      return { status: 503 }
    } else {
      this.#answers.set(key, String(this.#answers.size))
    }
    return { status: 200, body: this.#answers.get(key) }
  }

  check(clients: readonly string[], numbers: readonly number[]): Record<string, number> {
    const { events, truth } = this.#world
    for (const [url, keys] of this.#keys)
      assert.equal(keys.size, 1, `${url} was posted under ${keys.size} keys`)
    const turns = events.filter((event) => event.kind === 'turn')
    const done = turns.filter(({ turn }) => turn.error === undefined).map(({ message }) => message)
    const asked = done
      .filter(({ ask }) => ask === true)
      .map(({ content }) => (content as { path: string }).path)
    assert.equal(new Set(asked).size, asked.length, 'a question was delivered twice')
    const dead = truth.post.ledger.deadLetterCount
    assert.equal(
      done.length - asked.length + dead,
      clients.length * numbers.length,
      'a message was lost or doubled',
    )
    for (const { address, state } of truth.residents.get('shop')?.instances.values() ?? []) {
      const ids = done
        .filter(({ receiver }) => receiver === address)
        .map(({ message_id: id }) => `${id} `)
      assert.equal(
        state.get('history'),
        ids.join(''),
        `${address} computed on a state that was not committed`,
      )
    }
    const keyed = turns.filter(({ turn }) => turn.key !== undefined && turn.agent === 'shop')
    return {
      spread: Number(new Set(keyed.map(({ turn }) => turn.node)).size === 3),
      effects: this.#answers.size,
      repeated: this.#repeated,
      retries: turns.length - done.length,
      dead,
    }
  }
}
