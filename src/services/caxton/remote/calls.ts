/** What a proxy asks its node to do. Each call is one step of the turn's journal, however many requests it takes. */

export interface McpCall {
  readonly protocol: 'mcp'
  readonly url: string
  readonly tool: string
  readonly arguments: unknown
  /** Present: the session stays open, and the result is an `McpOutcome`. Null starts one. */
  readonly session?: McpSession | null
}

export interface McpSession {
  readonly id: string
  readonly protocolVersion: string
}

export interface McpOutcome {
  /** Null for a server without sessions. */
  readonly session: McpSession | null
  readonly result: unknown
}

/** The interface that was chosen from an agent card, and the media types that the card names. */
export interface A2aEndpoint {
  readonly url: string
  readonly protocolBinding: string
  readonly protocolVersion: string
  readonly tenant: string
  readonly inputModes: readonly string[]
  readonly outputModes: readonly string[]
}

export interface A2aCall extends A2aEndpoint {
  readonly protocol: 'a2a'
  readonly messageId: string
  readonly contextId: string
  /** Continues a task that waits for input. */
  readonly taskId?: string
  readonly content: unknown
}

export type RemoteCall = McpCall | A2aCall

export interface A2aOutcome {
  readonly content: unknown
  /** Present unless the task has completed. */
  readonly failure?: {
    readonly error: string
    readonly state: string
    readonly task_id?: string
    readonly context_id?: string
  }
}

/** Where a step keeps the id of its remote task, so that another attempt follows that task instead of starting a second one. */
export interface TaskRecord {
  readonly id: string | undefined
  readonly record: (id: string) => Promise<void>
}

/** How a client reaches its server, and for how long. */
export interface Connection {
  readonly fetch: typeof fetch
  readonly signal: AbortSignal
}

/** A tool as a server lists it. */
export interface RemoteTool {
  readonly name: string
  readonly description?: string | undefined
  readonly inputSchema: object
}
