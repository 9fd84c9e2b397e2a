import { ClustorError, messageOf } from '../base/errors.js'

/** One thing that is not as it should be. */
export interface Reason {
  /** Stable; docs/reference/reasons.md lists those of the engine. */
  readonly code: string
  /** What it is about: a partition, a node, a thing of the product. */
  readonly subject: string
  /** One sentence that names what happens, the stage and the node. */
  readonly sentence: string
  /** The command or the step that helps. */
  readonly help: string
  /** True for a warning: it does not act on writes or copies yet. */
  readonly canWait?: boolean
  /** The figures behind the sentence. */
  readonly evidence?: Readonly<Record<string, unknown>>
  /** Since when it is known, ISO 8601; written by `Explanations`. */
  readonly since?: string
}

/** Says what is wrong within one area; an empty list when nothing is. */
export type Explain = () => readonly Reason[] | Promise<readonly Reason[]>

/** The commands of a program that embeds a node. */
interface ProgramCommands {
  /** Replaces `clustor start`. */
  readonly start: string
  /** Replaces `clustor recover force` for the program's partitions, if it must do more than the engine does. */
  readonly forceRecovery?: string
}

/** Everybody who can say why something is not as it should be: the engine, and the product around it. */
export class Explanations {
  readonly #explainers = new Map<string, Explain>()
  /** When each present reason was seen first. */
  #since = new Map<string, string>()
  #commands: ProgramCommands | null = null

  /** Adds an area.
   *  @throws ERR_INVALID_ARGUMENT when the name is taken. */
  add(name: string, explain: Explain): void {
    if (this.#explainers.has(name)) {
      const message = `there is an explanation ${name} already`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    this.#explainers.set(name, explain)
  }

  /** Names this program's own commands. Remedies suggest them instead of clustor's. */
  setCommands(commands: ProgramCommands): void {
    this.#commands = commands
  }

  /** All present reasons, or those of one area or one subject. */
  async reasons(about?: string): Promise<readonly Reason[]> {
    const found = await Promise.all([...this.#explainers].map(reasonsOf))
    return this.#dated(found.flat())
      .filter(({ area, reason }) => about === undefined || area === about || isAbout(reason, about))
      .map(({ reason }) => this.#withOwnCommands(reason))
  }

  #withOwnCommands(reason: Reason): Reason {
    if (this.#commands === null) return reason
    const { start, forceRecovery } = this.#commands
    const help = reason.help
      .replace('`clustor start --config FILE`', () => `\`${start}\``)
      .replaceAll(/`clustor recover force[^`]*`/g, (command) =>
        forceRecovery === undefined || command.includes('/_control')
          ? command
          : `\`${forceRecovery}\``,
      )
    return { ...reason, help }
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
