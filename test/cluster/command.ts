import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { TestProcess } from '../../src/testing.js'
import type { Ended } from '../../src/testing.js'
import { directoryOnDisk } from '../support/temporary-directory.js'

const commandPath = fileURLToPath(new URL('../../src/cli/main.js', import.meta.url))

export type { Ended }

export interface Surroundings {
  readonly cwd?: string
  readonly uid?: number
  readonly input?: string | Uint8Array
  readonly environment?: Readonly<Record<string, string>>
}

/** Starts the command as a process of its own. */
export function startCommand(words: readonly string[], around: Surroundings = {}): ChildProcess {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('CLUSTOR_'))
  return spawn(process.execPath, [commandPath, ...words], {
    env: { ...Object.fromEntries(inherited), ...around.environment },
    cwd: around.cwd,
    uid: around.uid,
    stdio: ['pipe', 'pipe', 'pipe'],
  })
}

/** Runs the command to its end. */
export async function clustor(words: readonly string[], around: Surroundings = {}): Promise<Ended> {
  return ended(startCommand(words, around), around.input)
}

/** Waits for the end of a command and collects what it prints. */
export function ended(child: ChildProcess, input: string | Uint8Array = ''): Promise<Ended> {
  return new TestProcess(child).finish(input)
}

/** What `clustor dev --json` says when its cluster is ready. */
export interface ReadyCluster {
  readonly directory: string
  readonly console: string
  readonly nodes: readonly {
    readonly name: string
    readonly pid: number
    readonly peer: string
    readonly client: string
    readonly admin: string
  }[]
}

/** A running `clustor dev`. */
export class DevCluster {
  readonly child: ChildProcess
  readonly ready: ReadyCluster
  readonly #process: TestProcess

  private constructor(started: TestProcess, ready: ReadyCluster) {
    this.#process = started
    this.child = started.child
    this.ready = ready
  }

  static async start(
    words: readonly string[] = [],
    around: Surroundings = {},
  ): Promise<DevCluster> {
    const started = new TestProcess(startCommand(['dev', '--json', ...words], around))
    const [line] = await started.printed()
    return new DevCluster(started, JSON.parse(line) as ReadyCluster)
  }

  /** What it says on standard error, as soon as that matches. */
  note(pattern: RegExp): Promise<RegExpExecArray> {
    return this.#process.printed(pattern, 'stderr')
  }

  /** `--endpoints` for the commands of this cluster. */
  get endpoints(): string[] {
    return ['--endpoints', this.ready.nodes.map(({ client }) => client).join(',')]
  }

  /** Runs a command against this cluster. */
  run(words: readonly string[], around: Surroundings = {}): Promise<Ended> {
    return clustor([...words, ...this.endpoints], around)
  }

  /** Ends it as Ctrl-C does.
   *  @returns its exit code. */
  interrupt(signal: 'SIGINT' | 'SIGTERM' | 'SIGKILL' = 'SIGINT'): Promise<number | null> {
    return this.#process.kill(signal)
  }
}

/** Resolves when none of the processes exists any more and the directory is gone.
 *  @throws when something is left after ten seconds. */
export async function nothingLeft(ready: ReadyCluster): Promise<void> {
  const pids = ready.nodes.map(({ pid }) => pid)
  for (let attempt = 0; attempt < 200; attempt += 1) {
    if (!existsSync(ready.directory) && !pids.some(isAlive)) return
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  throw new Error(
    `left behind: processes ${pids.filter(isAlive).join(', ')}; ${ready.directory} ${existsSync(ready.directory)}`,
  )
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

/** Runs something with a temporary directory. */
export async function withDirectory<Result>(
  run: (directory: string) => Promise<Result>,
): Promise<Result> {
  const directory = await mkdtemp(join(directoryOnDisk(), 'clustor-test-'))
  try {
    return await run(directory)
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}
