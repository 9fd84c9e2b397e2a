import { fileURLToPath } from 'node:url'
import { freePortRange, TestProcess } from 'clustor/testing'
import type { Ended } from 'clustor/testing'

export const packageFolder = fileURLToPath(new URL('../../../', import.meta.url))
export const launcher = `${packageFolder}bin/ceptra.js`

export type Environment = Readonly<Record<string, string>>

const commands = { ceptra: launcher, clustor: `${packageFolder}../../../dist/src/cli/main.js` }
const prelude = Object.entries(commands).map(
  ([name, file]) => `${name}() { node "${file}" "$@"; }\n`,
)

/** Runs lines of shell to their end, with the commands and tools as an installation has them. */
export async function run(
  script: string,
  { env = {}, cwd = '.' }: { env?: Environment; cwd?: string } = {},
): Promise<Ended> {
  const PATH = `${packageFolder}tools:${process.env['PATH'] ?? ''}`
  const flags = ['--norc', '-e', '-o', 'pipefail', '-c', prelude.join('') + script]
  const ended = await TestProcess.run(['bash', ...flags], { env: { PATH, ...env }, cwd })
  return ended
}

/** Long enough that a stall of a busy machine moves no leader. */
export const electionTimeoutMs = 3_000
export const patientElections = { CEPTRA_ELECTION_TIMEOUT_MS: String(electionTimeoutMs) }

/** A development cluster, once it has said that it is ready. */
export async function startDev(): Promise<{
  readonly server: string
  readonly child: TestProcess
}> {
  // Its three nodes are a hundred ports apart.
  const port = await freePortRange(200 + nodePorts)
  const child = TestProcess.start([process.execPath, launcher, 'dev', `--port=${port}`], {
    env: { ...process.env, ...patientElections },
    echo: true,
  })
  await child.printed(/ceptra load/)
  return { server: `http://127.0.0.1:${port}`, child }
}

/** A node listens on its first port, the next one, and the one ten above that. */
const nodePorts = 12

/** The first port of a node. */
export const freePort = (): Promise<number> => freePortRange(nodePorts)

export { until as eventually } from 'clustor/testing'
