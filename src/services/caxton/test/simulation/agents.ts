import assert from 'node:assert/strict'
import type { Call, Ran, SandboxPlan, Sent } from '../../sandbox/protocol.js'
import type { Message } from '../../state/types.js'
import { hashOf } from '../../base/hash.js'
import type { Workload } from './workload.js'
import type { World } from './world.js'

/** `history` is the agent's state: a hash of the messages that it handled, in their order. */
type Script = (turn: {
  message: Message
  history: number
  at: number
}) => Generator<Call, Sent[], unknown>

const extend = (history: number, { message_id: id }: Message): number => hashOf(`${history} ${id}`)

const nothing: readonly Call[] = []

/** Numbers go from clients through `relay` to `ledger`. On their way some are charged at `bank` or posted to a host, in requests
 *  that depend on the clock and the state; some set a timer, and some come back to `relay`, which closes a cycle. */
const scripts: Readonly<Record<string, Script>> = {
  *relay({ message: { content, message_id: id }, history, at }) {
    if (typeof content !== 'number') return []
    if (content % 5 === 1) yield { id: 0, op: 'ask', to: 'bank', content: { id, at } }
    if (content % 5 === 2)
      yield { id: 0, op: 'fetch', url: id, method: 'POST', headers: {}, body: `${at} ${history}` }
    return [{ to: 'ledger', content }]
  },
  *bank({ message }) {
    yield* nothing
    return [{ to: 'relay', content: 'paid', inReplyTo: message.message_id }]
  },
  *ledger({ message: { content } }) {
    yield* nothing
    return Number(content) % 2 === 0
      ? [{ to: 'relay', content: 'booked', afterMs: 300 * (Number(content) % 8) }]
      : []
  },
}

interface Instance {
  history: number
  turn?: ReturnType<Script>
  message?: Message
}

interface PoolPorts {
  readonly delay: () => Promise<void>
  readonly chance: (share: number) => boolean
  /** Messages whose turn has thrown; none does so twice. */
  readonly thrown: Set<string>
}

/** Stands for the worker pool: instances cache their state, answer late, and are sometimes lost. */
class ScriptPool {
  readonly #instances = new Map<string, Instance>()
  readonly #ports: PoolPorts

  constructor(ports: PoolPorts) {
    this.#ports = ports
  }

  has(name: string): boolean {
    return this.#instances.has(name)
  }

  drop(name: string): void {
    this.#instances.delete(name)
  }

  async run(
    name: string,
    { messages, at, plan }: { messages: Message[]; at: number; plan: SandboxPlan | null },
  ): Promise<Ran[]> {
    if (plan !== null) this.#instances.set(name, { history: Number(plan.state[0]?.[1] ?? 0) })
    const instance = await this.#reach(name)
    if (instance === undefined) return []
    const results: Ran[] = []
    for (const message of messages) {
      instance.history = extend(instance.history, message)
      instance.message = message
      instance.turn = (scripts[name] as Script)({ message, at, history: instance.history })
      results.push(this.#step(name, instance))
      if (results.at(-1)?.kind !== 'done') break
    }
    return results
  }

  async answer(name: string, _call: number, text: string): Promise<Ran | null> {
    const instance = await this.#reach(name)
    if (instance === undefined) return null
    return text.startsWith('{"error"') ? this.#fail(name, text) : this.#step(name, instance)
  }

  async #reach(name: string): Promise<Instance | undefined> {
    await this.#ports.delay()
    if (this.#ports.chance(0.02)) this.drop(name)
    return this.#instances.get(name)
  }

  #step(name: string, instance: Instance): Ran {
    const { turn, message, history } = instance as Required<Instance>
    const { thrown, chance } = this.#ports
    const step = turn.next()
    if (step.done !== true) return { kind: 'waiting', calls: [step.value], notices: [], tookMs: 0 }
    if (chance(0.02) && !thrown.has(message.message_id)) {
      thrown.add(message.message_id)
      return this.#fail(name, 'it throws')
    }
    return {
      kind: 'done',
      state: [['history', String(history)]],
      sends: step.value,
      notices: [],
      tookMs: 0,
    }
  }

  #fail(name: string, error: string): Ran {
    this.drop(name)
    return { kind: 'failed', error, tookMs: 0 }
  }
}

export class Ledger implements Workload {
  readonly agents = Object.keys(scripts)
  readonly mailboxes = [2, 8, 1_000]
  readonly #world: World
  readonly #fetches: { readonly url: string; readonly key: string }[] = []
  readonly #thrown = new Set<string>()

  constructor(world: World) {
    this.#world = world
  }

  newPool(delay: () => Promise<void>): object {
    return new ScriptPool({ delay, chance: this.#world.chance, thrown: this.#thrown })
  }

  addressOf(client: string, number: number): object {
    return { receiver: 'relay', message_id: `${client}-${number}`, conversation_id: client }
  }

  fetch({ url }: { url: string }, key: string): string {
    this.#fetches.push({ url, key })
    return 'posted'
  }

  check(names: readonly string[], numbers: readonly number[]): Record<string, number> {
    const { events, truth } = this.#world
    const fetches = this.#fetches
    const turns = events.filter((event) => event.kind === 'turn')
    const handledBy = (agent: string) =>
      turns
        .filter(({ turn }) => turn.agent === agent && turn.error === undefined)
        .map(({ message }) => message)
    for (const name of names) {
      const booked = handledBy('ledger').filter(({ conversation_id: id }) => id === name)
      assert.deepEqual(
        booked.map(({ content }) => content),
        numbers,
        `the numbers of ${name} were lost, doubled or reordered`,
      )
    }
    for (const [agent, { state }] of truth.residents)
      assert.equal(
        state.get('history'),
        String(handledBy(agent).reduce(extend, 0)),
        `${agent} computed on a state that was not committed`,
      )
    assert.equal(
      handledBy('relay').length,
      1.5 * names.length * numbers.length,
      'a timer was lost or doubled',
    )
    assert.equal(
      handledBy('bank').length,
      names.length * numbers.filter((number) => number % 5 === 1).length,
      'a question was lost or doubled',
    )
    for (const { url } of fetches) {
      const keys = new Set(fetches.filter((each) => each.url === url).map(({ key }) => key))
      assert.ok(
        keys.size <= turns.filter(({ turn }) => turn.message === url).length,
        `${url} was posted under a second key within one try`,
      )
    }
    assert.equal(truth.post.ledger.deadLetterCount, 0, 'a message became a dead letter')
    return {
      thrown: this.#thrown.size,
      repeatedFetches: fetches.length - new Set(fetches.map(({ key }) => key)).size,
    }
  }
}
