import type { Command, Option } from 'commander'

/** A command as a shell completes it. */
export interface CompletedCommand {
  /** Its words behind the program, such as `log verify`; empty for the program itself. */
  readonly path: string
  /** Its own word, and other words for the same. */
  readonly names: readonly string[]
  readonly description: string
  readonly flags: readonly CompletedFlag[]
  /** What may come next besides flags; without any, the shell completes file names. */
  readonly words: readonly Word[]
  readonly commands: readonly CompletedCommand[]
}

export interface Word {
  readonly text: string
  readonly description: string
}

export interface CompletedFlag {
  /** `--watch` */
  readonly long: string
  /** `p` of `-p` */
  readonly short: string | undefined
  readonly description: string
  /** The words that may follow it, none where only the user knows; null when it takes no value. */
  readonly values: readonly string[] | null
}

/** Everything that a command line can hold, read from the commands themselves. */
export function describeCommands(
  command: Command,
  parent: readonly string[] = [],
): CompletedCommand {
  const help = command.createHelp()
  const own = command.parent === null ? [] : [...parent, command.name()]
  const flags = [...help.visibleOptions(command), ...help.visibleGlobalOptions(command)].map(
    describeFlag,
  )
  const commands = help.visibleCommands(command).map((each) => describeCommands(each, own))
  const [argument] = command.registeredArguments
  const choices = argument?.argChoices ?? []
  const words = [
    ...commands.map(({ names, description }) => ({ text: names[0] ?? '', description })),
    ...choices.map((text) => ({ text, description: '' })),
  ]
  return {
    path: own.join(' '),
    names: [command.name(), ...command.aliases()],
    description: command.description(),
    flags,
    words: words.length > 0 || argument !== undefined ? words : flags.map(wordOfFlag),
    commands,
  }
}

function describeFlag({ long, short, description, argChoices, ...option }: Option): CompletedFlag {
  const takesValue = option.required || option.optional
  return {
    long: long ?? '',
    short: short?.slice(1),
    description,
    values: takesValue ? (argChoices ?? []) : null,
  }
}

const wordOfFlag = ({ long, description }: CompletedFlag): Word => ({ text: long, description })

/** The command and all below it. */
export const flatten = (command: CompletedCommand): readonly CompletedCommand[] => [
  command,
  ...command.commands.flatMap(flatten),
]
