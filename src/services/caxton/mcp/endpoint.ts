import { createMcpHandler, isInitializeRequest } from '@modelcontextprotocol/server'
import type { McpHttpHandler } from '@modelcontextprotocol/server'
import type { Host } from '../host/host.js'
import type { AppliedEvent } from '../state/events.js'
import { isTemplate, offeredResources, rootOf, spellingsOf } from './offers.js'
import { createServer } from './server.js'
import { Sessions } from './sessions.js'

const notifyEveryMs = 100

/** Serves MCP clients of the protocols of 2025 and 2026, and tells them what has changed. */
export class Endpoint {
  readonly #host: Host
  readonly #sessions: Sessions
  readonly #stateless: McpHttpHandler
  /** Agents whose state was written since clients were told last. */
  readonly #written = new Set<string>()
  readonly #timer = setInterval(() => this.#notify(), notifyEveryMs).unref()
  readonly #closed = new AbortController()
  #hasNewLists = false

  constructor(host: Host) {
    this.#host = host
    this.#sessions = new Sessions(() => createServer(host, 'legacy', this.#closed.signal))
    this.#stateless = createMcpHandler(({ era }) => createServer(host, era, this.#closed.signal))
    host.listen((events) => this.#hear(events))
  }

  async serve(request: Request, body: unknown): Promise<Response> {
    if (isInitializeRequest(body)) return this.#sessions.begin(request)
    const id = request.headers.get('mcp-session-id')
    if (id === null) return this.#stateless.fetch(request)
    const error = {
      code: -32001,
      message: `${this.#host.id} knows no such session; initialize a new one`,
    }
    return (
      this.#sessions.serve(id, request) ??
      Response.json({ jsonrpc: '2.0', id: null, error }, { status: 404 })
    )
  }

  async close(): Promise<void> {
    this.#closed.abort()
    clearInterval(this.#timer)
    await Promise.all([this.#sessions.close(), this.#stateless.close()])
  }

  #hear(events: readonly AppliedEvent[]): void {
    for (const event of events) {
      if (event.kind === 'turn' && event.turn.state.length > 0) this.#written.add(event.turn.agent)
      else if (event.kind === 'changed' && ['deploy', 'remove'].includes(event.what))
        this.#hasNewLists = true
    }
  }

  #notify(): void {
    if (!this.#host.isOpen) return
    for (const agent of this.#written) this.#resourcesChanged(agent)
    this.#written.clear()
    if (!this.#hasNewLists) return
    this.#hasNewLists = false
    this.#sessions.listsChanged()
    const { notify } = this.#stateless
    notify.toolsChanged()
    notify.promptsChanged()
    notify.resourcesChanged()
  }

  #resourcesChanged(name: string): void {
    const agent = this.#host.machine.residents.get(name)?.agent
    const resources = offeredResources(agent === undefined ? [] : [agent])
    if (resources.length > 0) this.#sessions.resourcesChanged(rootOf(name))
    for (const resource of resources.filter((each) => !isTemplate(each)))
      for (const uri of spellingsOf(resource)) this.#stateless.notify.resourceUpdated(uri)
  }
}
