import type { ChildProcess } from 'node:child_process'
import { execFile, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { whyTaken } from '../../address.js'
import { until } from '../../waiting.js'

export const packageFolder = fileURLToPath(new URL('../../../', import.meta.url))
export const launcher = `${packageFolder}bin/ceptra.js`

export type Environment = Readonly<Record<string, string>>

/** What a command printed, and how it ended. */
export interface Outcome {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

const commands = { ceptra: launcher, clustor: `${packageFolder}../../../dist/src/cli/main.js` }
const prelude = Object.entries(commands).map(
  ([name, file]) => `${name}() { node "${file}" "$@"; }\n`,
)

/** Runs lines of shell to their end, with the commands and tools as an installation has them. */
export async function run(
  script: string,
  { env = {}, cwd = '.' }: { env?: Environment; cwd?: string } = {},
): Promise<Outcome> {
  const PATH = `${packageFolder}tools:${process.env['PATH'] ?? ''}`
  const flags = ['--norc', '-e', '-o', 'pipefail', '-c', prelude.join('') + script]
  try {
    return {
      code: 0,
      ...(await promisify(execFile)('bash', flags, { env: { PATH, ...env }, cwd })),
    }
  } catch (error) {
    return error as Outcome
  }
}

/** A development cluster, once it has said that it is ready. */
export async function startDev(): Promise<{
  readonly server: string
  readonly child: ChildProcess
}> {
  const port = await freePort([0, 100, 200])
  const child = spawn(process.execPath, [launcher, 'dev', `--port=${port}`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  for await (const line of createInterface({ input: child.stdout })) {
    if (line.includes('ceptra load')) return { server: `http://127.0.0.1:${port}`, child }
  }
  throw new Error('ceptra dev has ended')
}

let drawn = randomInt(600)

/** The first of the three ports of a node, below those that the system gives to outgoing connections.
 *  @param nodes how far above it the first ports of all nodes are. */
export async function freePort(nodes = [0]): Promise<number> {
  for (;;) {
    const port = 7_000 + 12 * (drawn++ % 600)
    const ports = nodes.flatMap((node) => [0, 1, 11].map((offset) => port + node + offset))
    const reasons = await Promise.all(ports.map((each) => whyTaken(`127.0.0.1:${each}`)))
    if (reasons.every((reason) => reason === null)) return port
  }
}

/** @throws when it does not hold within 90 s. */
export async function eventually(holds: () => boolean | Promise<boolean>): Promise<void> {
  if (!(await until(holds, 90_000, 100))) throw new Error(`never true: ${holds.toString()}`)
}

/** Ends a process and waits for it. */
export async function end(child: ChildProcess, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exited = once(child, 'exit')
  child.kill(signal)
  await exited
}
