import { createInterface } from 'node:readline'
import type { Command } from 'commander'
import type { Client } from '../../client.js'
import { ClustorError } from '../../client.js'
import { readLines } from '../../toolkit/read-lines.js'
import { describeCommands } from '../completion.js'
import { connect } from '../connect.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { suggest } from '../suggestions.js'
import { wordsOf } from '../words.js'

/** Runs one command line, as `run` does. */
export type RunWords = (words: readonly string[], context: CommandContext) => Promise<number>

interface ShellFlags extends ClientFlags {
  readonly dataDir?: string
}

const suggestionsMax = 30
const suggestionMs = 1_000

/** `clustor shell`: the same commands, one after the other, with completion. */
export function addShell(program: Command, context: CommandContext, run: RunWords): void {
  addClientFlags(
    program.command('shell').description('run commands interactively, with Tab completion'),
    context,
  ).action(async (flags: ShellFlags) => {
    await using client = await connect(flags, context)
    await new Shell(program, client, flags, context, run).serve()
  })
}

class Shell {
  readonly #program: Command
  readonly #client: Client
  readonly #context: CommandContext
  readonly #run: RunWords
  /** What the commands see: the flags of the shell are theirs. */
  #environment: NodeJS.ProcessEnv
  #history: string[] = []

  constructor(
    program: Command,
    client: Client,
    flags: ShellFlags,
    context: CommandContext,
    run: RunWords,
  ) {
    this.#program = program
    this.#client = client
    this.#context = context
    this.#run = run
    this.#environment = { ...context.environment, ...variablesOf(flags) }
  }

  async serve(): Promise<void> {
    const { output, signal } = this.#context
    const isTyped = process.stdin.isTTY
    if (isTyped) output.note('Tab completes, help lists the commands, Ctrl-D ends the shell.')
    for await (const line of isTyped ? this.#typed() : readLines(process.stdin)) {
      if (line.trim() === 'exit' || signal.aborted) return
      await this.#obey(line)
    }
  }

  /** A terminal belongs to the command while it runs: so it can ask back, and Ctrl-C ends it alone. */
  async *#typed(): AsyncGenerator<string> {
    for (;;) {
      const line = await this.#ask()
      if (line === null) return
      yield line
    }
  }

  #ask(): Promise<string | null> {
    const asked = createInterface({
      input: process.stdin,
      output: process.stdout,
      history: this.#history,
      removeHistoryDuplicates: true,
      completer: (line: string, done: Completed) => {
        this.#complete(line).then(
          (found) => {
            done(null, found)
          },
          () => {
            done(null, [[], line])
          },
        )
      },
    })
    asked.on('history', (history) => {
      this.#history = history
    })
    return new Promise((resolve) => {
      asked.once('close', () => {
        resolve(null)
      })
      asked.on('SIGINT', () => {
        // As in other shells: what is typed goes, the shell stays.
        asked.write(null, { ctrl: true, name: 'u' })
      })
      asked.question(`${this.#environment['CLUSTOR_PARTITION'] ?? 'clustor'}> `, (line) => {
        resolve(line)
        asked.close()
      })
    })
  }

  async #obey(line: string): Promise<void> {
    const { output } = this.#context
    try {
      const [first, ...rest] = wordsOf(line)
      if (first === undefined) return
      const words = first === 'clustor' ? rest : [first, ...rest]
      const [command, partition] = words
      if (command === 'use' && partition !== undefined) {
        this.#environment = { ...this.#environment, CLUSTOR_PARTITION: partition }
        return
      }
      const run = this.#run
      this.#context.exitCode = await this.#context.within(this.#environment, (inner) =>
        run(words, inner),
      )
    } catch (error) {
      if (!(error instanceof ClustorError)) throw error
      output.note(`clustor: ${error.message} (${error.code})`)
      this.#context.exitCode = exitCodes.usage
    }
  }

  #complete(line: string): Promise<[string[], string]> {
    return suggest(line, describeCommands(this.#program), (prefix) => this.#keys(prefix))
  }

  async #keys(prefix: string): Promise<string[]> {
    const store = this.#client.keyValue(this.#environment['CLUSTOR_PARTITION'] ?? 'default')
    const found: string[] = []
    const settings = { limit: suggestionsMax, signal: AbortSignal.timeout(suggestionMs) }
    for await (const { key } of store.scan({ prefix }, settings)) found.push(key)
    return found
  }
}

type Completed = (error: null, found: [string[], string]) => void

/** The node of this machine is found again by every command. */
function variablesOf({ endpoints, partition, identity, dataDir }: ShellFlags): NodeJS.ProcessEnv {
  const isRemote = !endpoints.some((endpoint) => endpoint.startsWith('unix:'))
  return {
    CLUSTOR_PARTITION: partition,
    ...(isRemote ? { CLUSTOR_ENDPOINTS: endpoints.join(',') } : {}),
    ...(typeof identity === 'string' ? { CLUSTOR_IDENTITY: identity } : {}),
    ...(dataDir === undefined ? {} : { CLUSTOR_DATA_DIR: dataDir }),
  }
}
