import type { Command } from 'commander'
import { keysOf, warnUnknown } from '../options/check.js'
import { escapeConsole } from './terminal.js'

/** How a program reports a failure, and what it parses. */
export interface RunOptions {
  /** The text for standard error when a command throws. */
  readonly describe: (error: unknown) => string
  /** The command line without interpreter and script. Default: that of the process. */
  readonly words?: readonly string[]
}

const runKeys = keysOf<RunOptions>({ describe: 0, words: 0 })

/** Runs the command line of a process. A command that throws sets exit code 1. A reader that closes standard output, such as
 *  `head`, ends the process without an error; a closed standard error is ignored. Terminals get control characters escaped. */
export async function runProgram(program: Command, options: RunOptions): Promise<void> {
  warnUnknown('runProgram', options, runKeys)
  const fail = (error: unknown): void => {
    console.error(options.describe(error))
    process.exitCode = 1
  }
  escapeConsole()
  process.stderr.on('error', () => undefined)
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') fail(error)
    process.exit()
  })
  await program.parseAsync(options.words ?? process.argv.slice(2), { from: 'user' }).catch(fail)
}

/** Ends the help of a command, and of each command below it, with examples.
 *  @param examplesOf gets the names that lead to a command, such as `caxton agent list`. */
export function addExamples(
  command: Command,
  examplesOf: (path: string) => readonly string[],
  path = command.name(),
): void {
  command.addHelpText('after', () => {
    const lines = examplesOf(path)
    return lines.length === 0 ? '' : ['\nExamples:', ...lines].join('\n  ')
  })
  for (const each of command.commands) addExamples(each, examplesOf, `${path} ${each.name()}`)
}
