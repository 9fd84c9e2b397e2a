import { randomUUID } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import type { ConnectionOptions } from 'node:tls'
import { emitResponseWarnings } from 'clustor/service'
import { isHttpUrl } from './address.js'
import type { RemovalAnswer } from './cluster/removal.js'
import type { AppendAnswer } from './cluster/routing.js'
import type { DefinitionAnswer } from './cluster/versions.js'
import type { Delivery } from './delivery/queries.js'
import type { RuleHealth } from './engine/bundle-health.js'
import type { Derived } from './engine/outbox.js'
import { CeptraError, messageOf } from './errors.js'
import type { Explanation } from './explain/evidence.js'
import type { HttpAnswer, HttpRequest } from './http-request.js'
import { resultOf, send } from './http-request.js'
import type { NodeState } from './node/state.js'
import type { DerivedExplanation } from './partition/explainer.js'

/** The evidence of an alert, and what became of it at each sink. */
export type AlertExplanation = DerivedExplanation & { readonly deliveries: readonly Delivery[] }

/** What a rule made of an event, and the rule's health. */
export type EventExplanation = Explanation & { readonly health?: RuleHealth | null }

/** For calls that do not read the log: a node that is silent for longer counts as gone. */
const timeoutMs = 20_000
/** The other calls wait for as long as their node shows that it is running. */
const frozenMs = 30_000
const attemptsMax = 40
const pauseMs = 250
/** These change nothing, or count once under their key. */
const repeatablePaths = /^\/(append|v1\/(backtest|digest|definitions\/validate))\b/
/** These are not repeated after a broken connection either: behind a proxy, the node may still be running. */
const destructivePaths = /^\/(v1\/abort|admin\/(reset-clock|force-recovery))\b/

/** Speaks to a cluster of ceptra through any of its nodes. What is safe to repeat is repeated while there is no leader: requests
 *  with events carry a key, under which they count once. */
export class CeptraClient {
  readonly #servers: string[]
  readonly #tls: ConnectionOptions | undefined
  #leader: string | null = null
  #hasAnswered = false

  /** @param servers some of its nodes, such as `http://127.0.0.1:26020`.
   *  @param tls certificate, key and authorities, for nodes that others than their own machine reach. */
  constructor(servers: readonly string[], tls?: ConnectionOptions) {
    const wrong = servers.find((server) => !isHttpUrl(server))
    if (wrong !== undefined) {
      throw new CeptraError(
        'ERR_SETTING',
        `"${wrong}" is not the address of a node, such as http://127.0.0.1:26020`,
      )
    }
    this.#servers = [...servers]
    this.#tls = tls
  }

  /** Sends events, each a line of JSON. Those that are refused are named in the answer, even if all are.
   *  @param options.raw the lines are complete events: no id or time is derived, and no number is converted. */
  async append(lines: readonly string[], { raw = false } = {}): Promise<AppendAnswer> {
    const headers = { 'content-type': 'application/x-ndjson', 'idempotency-key': randomUUID() }
    const answer = await this.#send(raw ? '/append?raw=true' : '/append', {
      method: 'POST',
      body: lines.join('\n'),
      headers,
      timeoutMs,
    })
    const isOfEvents = answer.body.includes('"refused":[')
    return resultOf(isOfEvents ? { ...answer, status: 200 } : answer) as AppendAnswer
  }

  define(text: string): Promise<DefinitionAnswer> {
    return this.post('/v1/definitions', text)
  }

  /** The YAML of a bundle, without its credentials. */
  async definition(name: string): Promise<string> {
    const answer = await this.#send(`/v1/definitions/${encodeURIComponent(name)}`, {})
    return answer.status === 200 ? answer.body : (resultOf(answer) as string)
  }

  /** @param overrides partitions whose warm-up is not waited for: they take no events until it is over. */
  activate(name: string, overrides: readonly string[] = []): Promise<{ readonly version: number }> {
    const query = overrides.map((partition) => `override=${encodeURIComponent(partition)}`)
    return this.post(`/v1/activate?${query.join('&')}`, name)
  }

  /** Removes a bundle and resolves its alerts. @param options.discard drop the events that its sinks have yet to get. */
  async remove(name: string, { discard = false } = {}): Promise<RemovalAnswer> {
    const path = `/v1/definitions/${encodeURIComponent(name)}?discard=${discard}`
    return resultOf(await this.#send(path, { method: 'DELETE' })) as RemovalAnswer
  }

  async events(limit: number): Promise<readonly Derived[]> {
    const { events } = await this.get<{ events: Derived[] }>(`/v1/events?limit=${limit}`)
    return events
  }

  why(id: string): Promise<AlertExplanation> {
    return this.get(`/v1/why/${encodeURIComponent(id)}`)
  }

  /** Whether a rule can be evaluated; null for a version from before the gate `ceptra-alert-lifecycle`. */
  async health(rule: string): Promise<RuleHealth | null> {
    const path = `/v1/why?${new URLSearchParams({ rule }).toString()}`
    return (await this.get<{ health: RuleHealth | null }>(path)).health
  }

  whyNot(rule: string, event: string): Promise<EventExplanation> {
    return this.get(`/v1/why?${new URLSearchParams({ rule, event }).toString()}`)
  }

  async state(): Promise<NodeState> {
    return resultOf(await this.#send('/v1/state', { timeoutMs })) as NodeState
  }

  /** Any other call, with the answer as it is. An object is sent as JSON. */
  async post<Answer>(path: string, content: string | object = ''): Promise<Answer> {
    const body = typeof content === 'string' ? content : JSON.stringify(content)
    const headers = { 'content-type': 'text/plain' }
    return resultOf(await this.#send(path, { method: 'POST', body, headers })) as Answer
  }

  async get<Answer>(path: string): Promise<Answer> {
    return resultOf(await this.#send(path, {})) as Answer
  }

  /** Follows redirects, and asks again while nobody leads. Only events go to the leader: any node takes the other calls. */
  async #send(path: string, request: HttpRequest): Promise<HttpAnswer> {
    for (let attempt = 1; ; attempt++) {
      const server = (path.startsWith('/append') ? this.#leader : null) ?? this.#servers[0] ?? ''
      const answer = await this.#sendTo(server, path, request).catch((cause: unknown) => {
        if (cause instanceof CeptraError) throw cause
        // A node that is gone is no reason to give up, once the cluster has answered; a wrong address is.
        if (attempt < (this.#hasAnswered ? attemptsMax : this.#servers.length)) return null
        const message = `cannot reach ${server} (${messageOf(cause)}); start a cluster with \`ceptra dev\`, or name one with --server`
        throw new CeptraError('ERR_UNREACHABLE', message, { cause })
      })
      this.#hasAnswered ||= answer !== null
      if (answer !== null && (attempt >= attemptsMax || ![307, 429, 503].includes(answer.status)))
        return answer
      const location = answer?.location ?? null
      if (location === null && server === this.#servers[0])
        this.#servers.push(this.#servers.shift() ?? '')
      this.#leader = location === null ? null : new URL(location, server).origin
      if (location === null || attempt > 2) await setTimeout(pauseMs)
    }
  }

  /** A node that has not answered may still carry out a change, after the caller has gone on. So only a node that has just answered
   *  gets one. @throws ERR_UNREACHABLE if the request must not be sent again; otherwise the connection's error. */
  async #sendTo(server: string, path: string, request: HttpRequest): Promise<HttpAnswer> {
    const tls = this.#tls
    const isChange = request.method !== undefined && !repeatablePaths.test(path)
    if (isChange) await send(new URL('/livez', server), { timeoutMs, tls })
    const options = { ...request, frozenMs, tls, onHeaders: emitResponseWarnings }
    return send(new URL(path, server), options).catch((cause: unknown) => {
      const { code } = cause as NodeJS.ErrnoException
      const isDestructive = request.method === 'DELETE' || destructivePaths.test(path)
      const isFinal = isDestructive ? code !== 'ECONNREFUSED' : isChange && code === 'ETIMEDOUT'
      if (!isFinal) throw cause
      const message = `${server} has stopped answering (${messageOf(cause)}), and may still carry out the request; before you repeat it, restart that node, and check the effect with \`ceptra status\` once it has rejoined the cluster`
      throw new CeptraError('ERR_UNREACHABLE', message, { cause })
    })
  }
}
