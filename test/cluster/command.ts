import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { freePortRange, TestProcess, until } from '../../src/testing.js'
import type { Ended } from '../../src/testing.js'
import { withVariables } from '../support/node-options.js'
import { runInProcess } from './in-process-command.js'
import { patientVariables } from './patient-elections.js'

const commandPath = fileURLToPath(new URL('../../src/cli/main.js', import.meta.url))

export type { Ended }

/** Commands that start processes, read standard input, or list the benchmarks, which only the executable loads. */
const wordsOfProcesses = new Set(
  'start dev selftest lock elect shell - bench completion help --help -h'.split(' '),
)

export interface Surroundings {
  readonly cwd?: string
  readonly uid?: number
  readonly input?: string | Uint8Array
  readonly environment?: Readonly<Record<string, string>>
}

/** Starts the command as a process of its own. */
export function startCommand(words: readonly string[], around: Surroundings = {}): ChildProcess {
  return spawn(process.execPath, [commandPath, ...words], {
    env: environmentOf(around),
    cwd: around.cwd,
    uid: around.uid,
    stdio: ['pipe', 'pipe', 'pipe'],
  })
}

/** Runs the command to its end: in this process, unless it or its surroundings need one of their own. */
export async function clustor(words: readonly string[], around: Surroundings = {}): Promise<Ended> {
  const { environment = {}, ...others } = around
  const needsProcess =
    words.length === 0 ||
    words.some((word) => wordsOfProcesses.has(word)) ||
    Object.keys(others).length > 0 ||
    Object.keys(environment).some((name) => !name.startsWith('CLUSTOR_'))
  if (!needsProcess) return runInProcess(words, environmentOf(around))
  return ended(startCommand(words, around), around.input)
}

/** Repeats a command until its output matches every pattern. Commands report what each node knows at
 *  the moment, and leave out a node that takes a second to answer. */
export function untilOutput(
  run: () => Promise<Ended>,
  ...patterns: readonly RegExp[]
): Promise<Ended> {
  const matches = async (): Promise<Ended> => {
    const ended = await run()
    const output = ended.stdout + ended.stderr
    if (patterns.every((pattern) => pattern.test(output))) return ended
    throw new Error(output)
  }
  return until(matches, { what: `a command to print ${patterns.join(' and ')}` })
}

export function environmentOf({ environment }: Surroundings): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('CLUSTOR_'))
  return withVariables(Object.fromEntries(inherited), environment)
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

/** `dev` withholds the variables `CLUSTOR_*` from its nodes, so each node sets them before it loads. */
const preload = (nodeFlag: string, variables: object): string =>
  `--import=data:text/javascript,${encodeURIComponent(
    `if (process.argv.includes('${nodeFlag}')) Object.assign(process.env, ${JSON.stringify(variables)})`,
  )}`
const patientPreload = preload('start', patientVariables)

/** For a `DevCluster` whose test stops no node: n1 leads, and a stall of the machine does not change that. */
export const keepingLeader: Surroundings = {
  environment: {
    NODE_OPTIONS: [
      patientPreload,
      ...['n2', 'n3'].map((name) =>
        preload(`--node-id=${name}`, { CLUSTOR_ELECTION_BIAS_MS: '30s' }),
      ),
    ].join(' '),
  },
}

/** A running `clustor dev`, whose nodes have the election timeouts of the other harnesses. */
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
    const port = `--port=${await freePortRange(30)}`
    const environment = { NODE_OPTIONS: patientPreload, ...around.environment }
    const child = startCommand(['dev', '--json', port, ...words], { ...around, environment })
    const started = new TestProcess(child)
    const [line] = await started.printed()
    const cluster = new DevCluster(started, JSON.parse(line) as ReadyCluster)
    // `dev` reports as soon as there is a leader, which a slow node may not follow yet.
    const { code, stderr } = await cluster.run(['wait', '--ready', '--timeout=90s'])
    if (code === 0) return cluster
    await cluster.interrupt('SIGTERM')
    throw new Error(stderr)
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

/** Resolves when none of the processes exists any more and the directory is gone. */
export async function nothingLeft({ directory, nodes }: ReadyCluster): Promise<void> {
  await until(() => !existsSync(directory) && !nodes.some(({ pid }) => isAlive(pid)))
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
  const directory = await mkdtemp(join(diskTmpdir(), 'clustor-test-'))
  try {
    return await run(directory)
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}
