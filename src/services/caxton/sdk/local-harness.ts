import { buffer } from 'node:stream/consumers'
import { Readable } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { keysOf, warnUnknown } from 'clustor/service'
import { deploy } from '../api/agents.js'
import { CaxtonError } from '../base/errors.js'
import { readApp } from '../cli/app-files.js'
import { cancelInvocation, signalInvocation } from '../invocations/control.js'
import { readMessages, readQuestion } from '../messages/intake.js'
import { AgentLogs } from '../observe/agent-logs.js'
import type { Router } from '../messages/router.js'
import { busyInstances, instanceOf } from '../state/instances.js'
import type { Instance, Resident } from '../state/instances.js'
import { AgentMachine } from '../state/machine.js'
import { version } from '../version.js'
import { contentOfReply, envelopeOf } from './envelope.js'
import type { Receipt, SendOptions } from './envelope.js'
import type { DeployOptions, Harness, HarnessOptions } from './harness.js'
import { localNodeId, startLocalNode } from './local-node.js'
import type { LocalNode } from './local-node.js'
import { bringForward, nextDueOf, skipPauses } from './time-travel.js'

const harnessKeys = keysOf<HarnessOptions>({ fetch: 0, timeoutMs: 0 })
const deployKeys = keysOf<DeployOptions>({ name: 0, hosts: 0, env: 0 })
const pollMs = 2

/** It changes the state only through the log, except for the times at which retries and timers are due. */
export class LocalHarness implements Harness {
  readonly #options: HarnessOptions
  readonly #timeoutMs: number
  readonly #logs = new AgentLogs()
  #machine = new AgentMachine()
  #node: LocalNode
  #restarted = Promise.resolve()
  #isClosed = false

  private constructor(options: HarnessOptions) {
    this.#options = options
    this.#timeoutMs = options.timeoutMs ?? 30_000
    this.#node = this.#startNode()
  }

  static async start(options: HarnessOptions): Promise<LocalHarness> {
    warnUnknown('startHarness', options, harnessKeys)
    const harness = new LocalHarness(options)
    const at = Date.now()
    const node = { id: localNodeId, api: '', cluster: '', version, startedAt: at } as const
    await harness.#node.delivery.proposals.settle({
      kind: 'node',
      at,
      node: { ...node, fence: 'none' },
    })
    return harness
  }

  async deploy(source: string | URL, options: DeployOptions = {}): Promise<void> {
    warnUnknown('deploy', options, deployKeys)
    const { env, ...flags } = options
    const isFileUrl = String(source).startsWith('file:')
    const agents = await readApp(isFileUrl ? fileURLToPath(source) : String(source), flags)
    const { pool, delivery } = await this.#current()
    const { proposals } = delivery
    const given = agents.map((agent) => ({ ...agent, env: { ...agent.env, ...env } }))
    await deploy({ pool, proposals, machine: this.#machine, format: 8 }, given, {
      warn: (warning) => console.error(`warning: ${warning}`),
    })
    const moves = this.#machine
      .agents()
      .filter(({ node }) => node === null)
      .map(({ name, epoch }) => ({ agent: name, epoch, to: localNodeId }))
    await proposals.settle({ kind: 'place', at: Date.now(), moves })
  }

  async send(agent: string, content: unknown, options: SendOptions = {}): Promise<Receipt> {
    const envelope = envelopeOf(agent, content, options)
    await this.#route((router) => router.send(readMessages([asJson(envelope)])))
    await this.#settle()
    return { message_id: envelope.message_id, conversation_id: envelope.conversation_id }
  }

  async ask<Reply>(agent: string, content: unknown, options: SendOptions = {}): Promise<Reply> {
    const question = readQuestion(asJson(envelopeOf(agent, content, options)))
    const reply = await this.#route((router) => router.ask(question, this.#timeoutMs))
    await this.#settle()
    return contentOfReply(structuredClone(reply)) as Reply
  }

  async signal(id: string, name: string, content: unknown = null): Promise<void> {
    await signalInvocation(await this.#cluster(), id, asJson({ name, content }) as object)
    await this.#settle()
  }

  async cancel(id: string, options: { readonly force?: boolean } = {}): Promise<void> {
    await cancelInvocation(await this.#cluster(), id, options)
    await this.#settle()
  }

  async advance(ms: number): Promise<void> {
    if (!(ms >= 0 && Number.isFinite(ms)))
      throw new CaxtonError('ERR_DURATION', 400, `cannot advance by ${ms} milliseconds`)
    for (let leftMs = ms; ;) {
      await this.#settle()
      const { delivery } = await this.#current()
      const instances = this.#instances()
      const earliest = instances.reduce((least, each) => Math.min(least, nextDueOf(each)), Infinity)
      const stepMs = Math.min(leftMs, Math.max(0, earliest - Date.now()))
      leftMs -= stepMs
      for (const instance of instances) bringForward(instance, stepMs)
      const isDue = earliest - stepMs <= Date.now()
      delivery.loops.wakeAll()
      if (!isDue) return
    }
  }

  restart(): Promise<void> {
    this.#restarted = this.#current().then(async (node) => {
      await node.close()
      const snapshot = await buffer(this.#machine.snapshot())
      const machine = new AgentMachine()
      await machine.restore(Readable.from([snapshot]))
      this.#machine = machine
      this.#node = this.#startNode()
    })
    return this.#restarted
  }

  state(agent: string, { key }: Pick<SendOptions, 'key'> = {}): Record<string, unknown> {
    const resident = this.#resident(agent)
    const read = (text: string): unknown =>
      resident.agent.kind === 'javascript' ? JSON.parse(text) : Buffer.from(text, 'latin1')
    const entries = [...(instanceOf(resident, key)?.state ?? [])]
    return Object.fromEntries(entries.map(([name, text]) => [name, read(text)]))
  }

  logs(agent: string): string[] {
    return this.#logs.of(this.#resident(agent).agent.name).map(({ text }) => text)
  }

  deadLetters(): ReturnType<Harness['deadLetters']> {
    const letters = this.#machine.post.ledger
      .deadLetters()
      .sort((left, right) => left.at - right.at)
    return letters.map(({ message, reason }) => ({ message: structuredClone(message), reason }))
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await this.#restarted.catch(() => undefined)
    await this.#node.close()
  }

  #startNode(): LocalNode {
    return startLocalNode({
      machine: this.#machine,
      logs: this.#logs,
      respond: this.#options.fetch,
      onApplied: (events) => {
        for (const event of events) {
          if (event.kind === 'turn' && event.turn.error !== undefined)
            this.#skipPauses(event.turn.agent)
          if (event.kind === 'invocation') this.#skipPauses(event.agent)
        }
      },
    })
  }

  #skipPauses(agent: string): void {
    const resident = this.#resident(agent)
    resident.agent.brokenUntil = 0
    for (const instance of busyInstances(resident)) skipPauses(instance)
  }

  /** A message that was sent just before, and not awaited, is accepted first. */
  async #cluster(): Promise<Parameters<typeof cancelInvocation>[0]> {
    await delay(pollMs)
    const { delivery } = await this.#current()
    return { machine: this.#machine, proposals: delivery.proposals, format: 8 }
  }

  async #current(): Promise<LocalNode> {
    await this.#restarted
    if (this.#isClosed) throw new CaxtonError('ERR_NOT_RUNNING', 409, 'the harness is closed')
    return this.#node
  }

  /** Repeats a request whose node was restarted under it. */
  async #route<Result>(request: (router: Router) => Promise<Result>): Promise<Result> {
    for (;;) {
      const node = await this.#current()
      try {
        return await request(node.delivery.router)
      } catch (error) {
        if (node === (await this.#current())) throw error
      }
    }
  }

  async #settle(): Promise<void> {
    const end = performance.now() + this.#timeoutMs
    const isBusy = (instance: Instance): boolean => nextDueOf(instance) <= Date.now()
    for (;;) {
      await this.#current()
      const busy = this.#instances().find(isBusy)
      if (busy === undefined) return
      if (performance.now() > end) {
        const message = `${busy.address} still has messages after ${this.#timeoutMs} ms`
        throw new CaxtonError('ERR_NO_ANSWER', 504, message, {
          help: 'look for agents that message each other without end, or raise timeoutMs',
        })
      }
      await delay(pollMs)
    }
  }

  #instances(): Instance[] {
    return [...this.#machine.residents.values()].flatMap((each) => [
      each,
      ...each.instances.values(),
    ])
  }

  #resident(agent: string): Resident {
    const resident = this.#machine.residents.get(agent)
    if (resident !== undefined) return resident
    throw new CaxtonError('agent-not-found', 404, `there is no agent ${agent}; deploy it first`)
  }
}

/** What a node would receive over HTTP. */
const asJson = (value: object): unknown => JSON.parse(JSON.stringify(value))
