/** `clustor sql NAME SQL` queries the database NAME, also if a later release has given that name to a command. A new command of
 *  `clustor sql` must have a name that no partition can have. */
import type { Command } from 'commander'

/** No partition's name has one of these characters. */
const sqlPattern = /[\s(;]/

/** Adds the word `run` to a command line whose only argument after a command of `clustor sql` is SQL. */
export function withSqlRun(program: Command, words: readonly string[]): readonly string[] {
  const [first, second, ...rest] = words
  const commands = program.commands.find((each) => each.name() === 'sql')?.commands ?? []
  if (first !== 'sql' || !commands.some((each) => each.name() === second)) return words
  const takesValue = (flag: string | undefined): boolean =>
    commands.some(({ options }) =>
      options.some(
        ({ long, short, required }) =>
          required && flag !== undefined && [long, short].includes(flag),
      ),
    )
  const operands = rest.filter(
    (word, at) => !/^-[\w-]*(=|$)/.test(word) && !takesValue(rest[at - 1]),
  )
  const isQuery = operands.length === 1 && sqlPattern.test(operands[0] ?? '')
  return isQuery ? ['sql', 'run', ...words.slice(1)] : words
}
