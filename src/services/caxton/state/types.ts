/** What the cluster agrees on. Times are milliseconds since 1970, stamped by whoever proposes; ids are strings. */
import type { Journal } from './journal.js'

/** What a message is for: the performatives of FIPA that agents use here. */
export const performatives = [
  'request',
  'inform',
  'query',
  'query_if',
  'query_ref',
  'propose',
  'accept_proposal',
  'reject_proposal',
  'agree',
  'refuse',
  'failure',
  'not_understood',
  'cfp',
  'cancel',
] as const

export type Performative = (typeof performatives)[number]

export const isPerformative = (value: unknown): value is Performative =>
  performatives.includes(value as Performative)

/** One message between agents, or between an agent and a client. */
export interface Message {
  readonly message_id: string
  readonly performative: Performative
  readonly sender: string
  readonly receiver: string
  /** Any JSON value. */
  readonly content: unknown
  readonly conversation_id: string
  readonly in_reply_to?: string | undefined
  /** The sender waits for the answer: it is kept under `message_id` and goes to no mailbox. */
  readonly ask?: boolean | undefined
  /** Agents that wait for this message's answer, directly or not: an ask to one of them would never end. */
  readonly waiting?: readonly string[] | undefined
  /** The message whose turn asks this question, and keeps the answer. */
  readonly during?: string | undefined
  /** Not to be handled before this time. */
  readonly due?: number | undefined
  /** The id by which its receiver, who set it, can cancel a delayed message. */
  readonly timer?: string | undefined
  /** A second id that is remembered if this message is accepted. Since format 4. */
  readonly alias?: string | undefined
  /** The node at which an MCP client waits for this message's turn. */
  readonly caller?: string | undefined
  /** Of a timer, until it is due and its record takes this over. Since format 6. */
  readonly cause?: Cause | undefined
}

/** Identifies the keyed instance on whose behalf another instance is invoked. */
export interface Cause {
  readonly app: string
  readonly key: string
}

/** Every replica parses a content in the thread of Raft, which must not pause for as long as an election timeout. */
export const contentBytesMax = 8 * 1024 * 1024

/** Why a message had no effect. */
export type Refusal =
  | 'agent-not-found'
  | 'queue-full'
  | 'breaker-open'
  | 'shed'
  | 'dead-letters-full'
  | 'duplicate'
  | 'id-conflict'
  | 'ask-cycle'

/** What an agent may use, at most. */
export interface Limits {
  /** Memory of its sandbox, bytes. */
  readonly memoryBytes: number
  /** Time that a turn may compute, ms. */
  readonly turnMs: number
  /** Messages that may wait. */
  readonly mailbox: number
  /** The size of their contents. Absent in agents that a build without this limit deployed. */
  readonly mailboxBytes?: number
  /** State that it may keep, bytes. */
  readonly stateBytes: number
  /** Keys that may be in a turn at the same time. Absent in agents that a build without keys deployed. */
  readonly concurrency?: number
}

export const defaultConcurrency = 256

/** How an agent's file runs. */
export type AgentKind = 'javascript' | 'module' | 'program'

/** A function that an agent offers: `inputSchema` is a JSON Schema. */
export interface Tool {
  readonly name: string
  readonly description?: string
  readonly inputSchema?: Readonly<Record<string, unknown>>
  /** `inputSchema` only approximates a schema of zod or a similar library, so the node does not enforce it. This field and the
   *  following ones exist since format 7. */
  readonly hasLibrarySchema?: boolean
  readonly title?: string
  readonly outputSchema?: Readonly<Record<string, unknown>>
  readonly annotations?: Readonly<Record<string, unknown>>
}

/** A template of messages for a model. */
export interface Prompt {
  readonly name: string
  readonly description?: string
  readonly arguments: { name: string; description?: string; required: boolean }[]
}

/** Something to read. Its name is a path, in which `{variables}` may stand. */
export interface Resource {
  readonly name: string
  readonly description?: string
  readonly mimeType?: string
}

/** What a script exports for MCP clients. */
export interface Offers {
  readonly tools: readonly Tool[]
  readonly prompts?: readonly Prompt[]
  readonly resources?: readonly Resource[]
}

export const priorities = { low: 1, normal: 5, high: 8, critical: 10 } as const

/** How a node repeats a call that failed for a reason that may pass. */
export interface RetryPolicy {
  /** Including the first one. */
  readonly attempts: number
  /** The pause after the first attempt. It doubles with each further one. */
  readonly delayMs: number
  readonly delayMsMax: number
}

/** What is deployed: everything about an agent that its owner decides. */
export interface AgentPlan extends Offers {
  readonly name: string
  readonly app: string
  readonly kind: AgentKind
  /** SHA-256 of its code, which was stored before. */
  readonly code: string
  readonly priority: number
  readonly limits: Limits
  /** Hosts that `fetch` may reach. */
  readonly hosts: readonly string[]
  /** Plain settings that the agent reads as `ctx.env`. */
  readonly env: Readonly<Record<string, string>>
  /** Headers by host, which the node adds to `fetch`; the agent never sees them. */
  readonly secrets?: Readonly<Record<string, Readonly<Record<string, string>>>>
  /** Messages from outside skip the log. */
  readonly fast?: boolean
  /** Agents whose instances end together with this one's when a turn of it fails. */
  readonly restarts?: readonly string[]
  /** Absent in agents that were deployed before format 3. Their turns keep the earlier rules for retries and time. */
  readonly retry?: RetryPolicy | undefined
  /** The clock and the seed with which its module is evaluated, so that every worker gets the same result. Since format 3. */
  readonly loading?: { readonly at: number; readonly seed: string } | undefined
  /** Each A2A context and MCP session is a key. Since format 3. */
  readonly sessionKeys?: boolean
  /** A turn is cancelled when its asker or MCP client stops waiting. Since format 5. */
  readonly cancelWithCaller?: boolean
  readonly description: string
  readonly capabilities: readonly string[]
}

/** What a running turn keeps of its agent. Hosts and secrets are always the current ones. */
export type Deployment = Pick<
  AgentPlan,
  'kind' | 'code' | 'limits' | 'env' | 'retry' | 'loading'
> & {
  /** Since format 4: the hosts that it had, which tell a withdrawn grant from one that never existed. */
  readonly hosts?: readonly string[] | undefined
}

/** What its owner wants of an agent. */
export type Wanted = 'running' | 'suspended' | 'stopped'

/** The nodes over which the keys of an agent are spread, since format 3. */
export interface KeyPlacement {
  /** Counts the changes. */
  readonly revision: number
  readonly nodes: readonly string[]
  /** During a handover: the nodes before it. A key that moves runs nowhere until its old node has ended its requests. */
  readonly former?: readonly string[]
}

/** One agent as every node knows it. */
export interface Agent extends AgentPlan {
  readonly id: string
  readonly deployedAt: number
  readonly wanted: Wanted
  /** Where it runs; null until the leader has placed it. */
  readonly node: string | null
  /** Counts placements and deployments: effects under an older epoch are refused. */
  readonly epoch: number
  /** Counts committed turns. */
  readonly sequence: number
  /** Of the latest committed turn. */
  readonly run?: string
  readonly turns: number
  readonly failures: number
  /** Times of the latest crashes, newest last. */
  readonly crashes: readonly number[]
  /** Messages that had failed when the breaker opened are not tried again before this time. */
  readonly brokenUntil: number
  readonly lastError: string | null
  /** Absent: its keys run on `node`. */
  readonly keyPlacement?: KeyPlacement
  /** The replaced deployments on which turns still run, by their last epoch. */
  readonly earlier?: Readonly<Record<number, Deployment>>
}

/** A message that waits, with the tries it has taken. */
export interface Waiting {
  readonly message: Message
  readonly at: number
  readonly tries: number
  /** Not to be tried again before this time. */
  readonly notBefore: number
  readonly answers?: CallAnswers | undefined
  readonly journal?: Journal | undefined
  readonly signals?: readonly Signal[] | undefined
  /** Its key in `Agent.earlier`, if the agent was deployed again after the turn began. */
  readonly deployment?: number | undefined
  readonly parked?: Parked | undefined
  readonly cancelledAt?: number | undefined
}

/** A value for a turn that waits for it, or will. `text` is JSON. */
export interface Signal {
  readonly name: string
  readonly text: string
  readonly at: number
}

/** A turn has given up its sandbox. */
export interface Parked {
  /** It has something to do as soon as `revisionOf` is another number. */
  readonly revision: number
  /** When the first of its sleeps, timeouts and retries is due. */
  readonly until: number | null
  /** The steps that it waits for. */
  readonly steps: readonly number[]
  /** What an operator must repair, and the agent's epoch at the time. A deployment ends the pause. */
  readonly pause?: { readonly reason: string; readonly epoch: number } | undefined
}

/** What a dead letter keeps of its turns, for a replay. */
export type History = Pick<Waiting, 'answers' | 'journal' | 'signals'>

/** The journal of a message before format 3: its clock and seed, and what its calls were answered, as JSON with `value` or `error`. The keys are
 *  in commit order. */
export type CallAnswers = Readonly<Record<string, string>>

/** A message that nobody will handle, and why. */
export interface DeadLetter extends History {
  readonly message: Message
  readonly reason: string
  readonly at: number
  /** The address of the instance that has the journal; the receiver may be a capability. */
  readonly address?: string | undefined
  /** A cancellation may have cost the turn its compensation. */
  readonly wasCancelled?: true | undefined
  /** The agent threw a `FinalError`, so the letter is kept only as long as a result. Since format 5. */
  readonly expires?: true | undefined
}

/** A node that has joined: where it answers, and whether it may have work. */
export interface NodeRecord {
  readonly id: string
  readonly api: string
  /** Where the other nodes reach it, host:port. */
  readonly cluster: string
  readonly version: string
  readonly startedAt: number
  /** `isolated`: fenced by an operator. `draining`: gives its work away. */
  readonly fence: 'none' | 'draining' | 'isolated'
}

/** The setting that marks a cluster as founded with strict access rules. */
export const accessRulesKey = 'access-rules'

/** The setting that holds the latest emergency stop or resume, and the gate behind which it is written. */
export const emergencyKey = 'emergency'
export const emergencyGate = 'caxton-emergency'
