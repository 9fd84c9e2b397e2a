import { ClustorError, messageOf } from '../base/errors.js'
import type { ResourceUse } from './resource-table.js'
import { resourceTable } from './resource-table.js'

/** The order in which reasons are listed.
 *
 *  - `data`: replicas are at risk, or disagree.
 *  - `fault`: a named fault keeps a node or replica from serving.
 *  - `outage`: nodes are down or unreachable.
 *  - `degraded`: a named fault weakens the service.
 *  - `symptom`: anything else that affects the service.
 *  - `warning`: it does not affect the service yet.
 *  - `note`: for information; `clustor why` still exits with 0. */
export type ReasonRank = 'data' | 'fault' | 'outage' | 'degraded' | 'symptom' | 'warning' | 'note'

/** A current problem and its remedy. */
export interface Reason {
  /** Stable; docs/reference/reasons.md lists those of the engine. */
  readonly code: string
  /** What it is about: a partition, a node, or an object of the product. */
  readonly subject: string
  /** One sentence that names what happens, the stage and the node. */
  readonly sentence: string
  /** The remedy, with commands in backticks. */
  readonly help: string
  /** True for a warning: it does not affect writes or replicas yet. */
  readonly canWait?: boolean
  /** Default: `warning` with `canWait`, otherwise `symptom`. */
  readonly rank?: ReasonRank
  /** In a ranked list: the code of the earlier reason that explains this one. */
  readonly causedBy?: string
  /** The figures behind the sentence. */
  readonly evidence?: Readonly<Record<string, unknown>>
  /** Since when it is known, ISO 8601; written by `Explanations`. */
  readonly since?: string
}

/** Says what is wrong within one area; an empty list when nothing is. */
export type Explain = () => readonly Reason[] | Promise<readonly Reason[]>

/** The commands of a program that embeds a node. */
export interface ProgramCommands {
  /** Replaces `clustor start`. */
  readonly start: string
  /** Replaces `clustor recover force` for the program's partitions, if it must do more than the engine does. */
  readonly forceRecovery?: string
  /** Replaces the steps for the only node that is left of a cluster. It completes "force a recovery: …", with commands in
   *  backticks and a full stop. Default: stop the node, run `forceRecovery`, and start it again. */
  readonly lostMajority?: string
}

/** A bounded resource of a program. It gets the metrics `clustor_resource_*`, a warning at 80 % of its limit, and a reason at the limit. */
export interface BoundedResource {
  /** Completes "… of n1 is full": `The job queue`. */
  readonly title: string
  /** What happens at the limit: `new jobs are refused`. */
  readonly effect: string
  /** The remedy, with commands in backticks. */
  readonly help: string
  /** Called every few seconds, and for each probe. */
  measure(): { readonly used: number; readonly limit: number }
}

/** Collects the reasons of the engine and of the program that embeds it. */
export class Explanations {
  readonly #explainers = new Map<string, Explain>()
  readonly #resources = new Map<string, BoundedResource>()
  /** When each present reason was seen first. */
  #since = new Map<string, string>()
  #commands: ProgramCommands | null = null

  /** Adds an area.
   *  @throws ERR_INVALID_ARGUMENT when the name is taken. */
  add(name: string, explain: Explain): void {
    if (this.#explainers.has(name)) {
      const message = `an explanation named ${name} already exists`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    this.#explainers.set(name, explain)
  }

  /** Adds a row to the table of resources (docs/reference/reasons.md); its name is the metrics' label.
   *  @throws ERR_INVALID_ARGUMENT when the name is taken. */
  addResource(name: string, resource: BoundedResource): void {
    if (Object.hasOwn(resourceTable, name))
      throw new ClustorError('ERR_INVALID_ARGUMENT', `the engine has a resource named ${name}`)
    // This reports a `measure` that throws.
    this.add(`resource ${name}`, () => {
      resource.measure()
      return []
    })
    this.#resources.set(name, resource)
  }

  /** @internal The use of the added resources. */
  measureResources(): ResourceUse[] {
    return [...this.#resources].flatMap(([name, resource]) => {
      const { title, effect, help } = resource
      try {
        const { used, limit } = resource.measure()
        return { resource: name, used, limit, texts: { title, effect, help } }
      } catch {
        return []
      }
    })
  }

  /** Names this program's own commands. Remedies suggest them instead of clustor's. */
  setCommands(commands: ProgramCommands): void {
    this.#commands = commands
  }

  /** What `setCommands` was given; null without it. */
  get commands(): ProgramCommands | null {
    return this.#commands
  }

  /** All present reasons, or those of one area or one subject. */
  async reasons(about?: string): Promise<readonly Reason[]> {
    const found = await Promise.all([...this.#explainers].map(reasonsOf))
    return this.#dated(found.flat())
      .filter(({ area, reason }) => about === undefined || area === about || isAbout(reason, about))
      .map(({ reason }) => reason)
  }

  #dated(found: readonly Found[]): readonly Found[] {
    const now = new Date().toISOString()
    const before = this.#since
    this.#since = new Map(
      found.map(({ reason }) => [keyOf(reason), before.get(keyOf(reason)) ?? now]),
    )
    return found.map(({ area, reason }) => ({
      area,
      reason: { since: this.#since.get(keyOf(reason)) ?? now, ...reason },
    }))
  }
}

interface Found {
  readonly area: string
  readonly reason: Reason
}

const keyOf = ({ code, subject }: Reason): string => `${code} ${subject}`

const isAbout = ({ subject, code }: Reason, about: string): boolean =>
  subject === about || code === about

async function reasonsOf([area, explain]: readonly [string, Explain]): Promise<readonly Found[]> {
  try {
    const reasons = await explain()
    return reasons.map((reason) => ({ area, reason }))
  } catch (error) {
    const sentence = `The state of ${area} could not be checked: ${messageOf(error)}.`
    const help = "See the node's log and its other reasons: `clustor why`."
    return [{ area, reason: { code: 'explanation-failed', subject: area, sentence, help } }]
  }
}
