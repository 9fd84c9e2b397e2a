import { rename } from 'node:fs/promises'
import path from 'node:path'
import { apiRoutes } from '../api/routes.js'
import type { Config } from '../config/config.js'
import { createMetrics } from '../observe/metrics.js'
import { beginDuties } from './duties.js'
import { findMembers } from './founding.js'
import { Host } from '../host/host.js'
import { HttpCaller } from '../network/http-call.js'
import { IdleListener } from '../network/idle-listener.js'
import type { Members } from '../config/members.js'

/** The life of a node's process: open, or standing by with everything closed but a small listener. */
export class Server {
  readonly #config: Config
  readonly #members: Members
  #host: Host | null = null
  #endDuties: (() => void) | null = null
  #idle: IdleListener | null = null

  private constructor(config: Config, members: Members) {
    this.#config = config
    this.#members = members
  }

  static async start(config: Config, { bootstrap }: { bootstrap: boolean }): Promise<Server> {
    const server = new Server(config, await findMembers(config.values, bootstrap))
    await server.#open()
    return server
  }

  get url(): string {
    return `http://${this.#host?.listening ?? this.#config.values['api.listen']}`
  }

  /** Hands the leadership over first. */
  async end(): Promise<void> {
    await this.#host?.node.drain()
    await this.close()
  }

  async close(): Promise<void> {
    this.#endDuties?.()
    await this.#idle?.close()
    await this.#host?.close()
    this.#idle = null
    this.#host = null
  }

  async #open(): Promise<void> {
    const host = new Host(this.#config, this.#members, {
      standBy: () => this.#standBy(),
      rebuild: () => this.#rebuild(),
    })
    await host.open([apiRoutes(host)], createMetrics(host))
    this.#endDuties = beginDuties(host)
    this.#host = host
  }

  async #standBy(): Promise<void> {
    const others = this.#host?.nodes().filter(({ id }) => id !== this.#host?.id) ?? []
    const credentials = this.#host?.credentials ?? null
    const legacy = this.#host?.legacyAccess
    await this.close()
    this.#idle = await IdleListener.open(this.#config.values['api.listen'], {
      credentials,
      legacy,
      state: 'on standby; `caxton cluster start` resumes it',
      routes: {
        'GET /v1/cluster': () => ({ status: 'STANDBY', operations: 'NONE' }),
        'POST /v1/peer/start': () => this.#resume(),
        'POST /v1/cluster/start': async () => {
          const caller = new HttpCaller(credentials)
          const started = others.map(({ id, address }) => startPeer(caller, id, address))
          return { rows: [...(await Promise.all(started)), this.#resume()] }
        },
      },
    })
  }

  /** After the answer has left: the address is needed again. */
  #resume(): { node: string; step: string; result: string } {
    setTimeout(() => {
      this.close()
        .then(() => this.#open())
        .catch(reportEnd)
    }, 100)
    return { node: this.#config.values['node.id'], step: 'start', result: 'started' }
  }

  async #rebuild(): Promise<string> {
    const directory = path.resolve(this.#config.values['node.data_dir'])
    const kept = path.join(directory, `damaged-${Date.now()}`)
    await this.close()
    await rename(path.join(directory, 'raft'), kept)
    await this.#open()
    return kept
  }
}

async function startPeer(
  caller: HttpCaller,
  node: string,
  address: string,
): Promise<{ node: string; step: string; result: string }> {
  const answer = await caller
    .post(`${address}/v1/peer/start`, {}, { timeoutMs: 5_000 })
    .catch(() => null)
  const result =
    answer === null
      ? 'does not answer: start its process'
      : answer.status < 300
        ? 'started'
        : 'runs already'
  return { node, step: 'start', result }
}

function reportEnd(error: unknown): void {
  console.error(error)
  process.exit(1)
}
