import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { until as eventually } from 'clustor/testing'
import { until } from './commands.js'
import { founders } from './site.js'
import type { Site } from './site.js'

const relay = `export default ({ content }, ctx) => {
  ctx.state.set('relayed', (ctx.state.get('relayed') ?? 0) + 1)
  ctx.send('ledger', { number: content, relayed: ctx.state.get('relayed') })
}`

/** Notes each number that is not the next of its conversation, and each that the relay counted otherwise. */
const ledger = `export default ({ content, conversation_id: id }, ctx) => {
  const book = ctx.state.get('book') ?? { total: 0, next: {}, wrong: [] }
  if (content === 'book') return book
  book.total += 1
  if (content.number !== (book.next[id] ?? 0) || content.relayed !== book.total) book.wrong = [...book.wrong, [id, content]].slice(0, 9)
  book.next[id] = content.number + 1
  ctx.state.set('book', book)
}`

/** One client at each node sends numbers through two agents, and repeats what was not acknowledged. */
export class Traffic {
  readonly #site: Site
  readonly #accepted: Record<string, number> = {}
  readonly #clients: Promise<void>[]
  #isOver = false
  #isAbandoned = false

  /** @param load.mailbox how many messages may wait for the first agent; more are refused with 503. */
  static async begin(
    t: ExecutionContext,
    site: Site,
    { perRequest, mailbox }: { readonly perRequest: number; readonly mailbox: number },
  ): Promise<Traffic> {
    await site.deploy('ledger', ledger)
    await site.deploy('relay', relay, { limits: { mailbox } })
    const traffic = new Traffic(site, perRequest)
    t.teardown(() => {
      traffic.#isOver = true
      traffic.#isAbandoned = true
    })
    return traffic
  }

  private constructor(site: Site, perRequest: number) {
    this.#site = site
    this.#clients = founders.map((name) => this.#sendTo(name, perRequest))
  }

  /** Ends the clients, and asserts that every accepted message had its effect once and in order. */
  async check(t: ExecutionContext): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#clients)
    const total = Object.values(this.#accepted).reduce((sum, count) => sum + count)
    const book = async (): Promise<{ total: number }> =>
      (
        await this.#site.call<{ content: { total: number } }>('node-1', '/v1/ask', {
          receiver: 'ledger',
          content: 'book',
        })
      ).content
    await until(async () => (await book()).total >= total || [total, await book()])
    t.deepEqual(await eventually(book), { total, next: this.#accepted, wrong: [] })
    t.like(await eventually(() => this.#site.call('node-1', '/v1/cluster/verify', {})), {
      sound: true,
      silent: [],
    })
    t.log(`${total} messages, each once and in order`)
  }

  async #sendTo(name: string, count: number): Promise<void> {
    for (let next = 0; !this.#isOver; next += count) {
      const messages = Array.from({ length: count }, (_, position) => ({
        message_id: `${name}-${next + position}`,
        conversation_id: name,
        receiver: 'relay',
        content: next + position,
      }))
      await until(
        () => this.#isAbandoned || this.#site.call(name, '/v1/messages', { messages }),
        /^\{"messages"|^true/,
      )
      this.#accepted[name] = next + count
      await pause(200)
    }
  }
}
