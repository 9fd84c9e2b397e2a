import { randomUUID } from 'node:crypto'
import {
  INVALID_PARAMS,
  ProtocolError,
  WebStandardStreamableHTTPServerTransport as Transport,
} from '@modelcontextprotocol/server'
import type { AgentServer } from './server.js'

interface Session {
  readonly server: AgentServer
  readonly transport: Transport
  readonly subscribed: ReadonlySet<string>
}

/** Many clients never end their sessions, so the one that was used longest ago makes room. */
const sessionsMax = 1_000
const subscriptionsMax = 1_000

/** The sessions of clients of 2025, which the server needs to ask back and to notify. They live on one node. */
export class Sessions {
  readonly #createServer: () => AgentServer
  readonly #sessions = new Map<string, Session>()

  constructor(createServer: () => AgentServer) {
    this.#createServer = createServer
  }

  async begin(request: Request): Promise<Response> {
    const server = this.#createServer()
    const subscribed = trackSubscriptions(server)
    const transport: Transport = new Transport({
      sessionIdGenerator: randomUUID,
      onsessioninitialized: (id) => this.#add(id, { server, transport, subscribed }),
      onsessionclosed: (id) => {
        this.#sessions.delete(id)
      },
    })
    await server.connect(transport)
    return transport.handleRequest(request)
  }

  /** @returns null when the session is not known here. */
  serve(id: string, request: Request): Promise<Response> | null {
    const session = this.#sessions.get(id)
    if (session === undefined) return null
    this.#sessions.delete(id)
    this.#sessions.set(id, session)
    return session.transport.handleRequest(request)
  }

  listsChanged(): void {
    for (const { server } of this.#sessions.values()) {
      Promise.all([
        server.sendToolListChanged(),
        server.sendPromptListChanged(),
        server.sendResourceListChanged(),
      ]).catch(clientHasGone)
    }
  }

  resourcesChanged(root: string): void {
    for (const { server, subscribed } of this.#sessions.values()) {
      for (const uri of subscribed)
        if (uri.startsWith(root)) server.sendResourceUpdated({ uri }).catch(clientHasGone)
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#sessions.values()].map(({ server }) => server.close()))
  }

  async #add(id: string, session: Session): Promise<void> {
    this.#sessions.set(id, session)
    const [oldest] = this.#sessions
    if (oldest === undefined || this.#sessions.size <= sessionsMax) return
    this.#sessions.delete(oldest[0])
    await oldest[1].server.close()
  }
}

function trackSubscriptions(server: AgentServer): ReadonlySet<string> {
  const subscribed = new Set<string>()
  server.setRequestHandler('resources/subscribe', ({ params }) => {
    if (subscribed.size >= subscriptionsMax)
      throw new ProtocolError(
        INVALID_PARAMS,
        `a session has at most ${subscriptionsMax} subscriptions; end one first`,
      )
    subscribed.add(params.uri)
    return {}
  })
  server.setRequestHandler('resources/unsubscribe', ({ params }) => {
    subscribed.delete(params.uri)
    return {}
  })
  return subscribed
}

const clientHasGone = (): void => undefined
