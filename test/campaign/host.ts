import { existsSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

import type { Client, ClientOptions } from '../../src/client.js'
import { checkLentBytes } from '../../src/os/lent-bytes.js'
import { TestProcess } from '../../src/testing.js'
import type { Ended } from '../../src/testing.js'
import { freeAddresses } from '../../src/testing/loopback.js'

/** Where a plan runs: on real processes, or in the simulator of test/sim/world. */
export interface Host {
  /** The flags that every `clustor start` gets. */
  readonly startFlags: readonly string[]
  /** The longest pause between two requests of a client. */
  readonly clientPauseMsMax: number
  readonly connect: (options: ClientOptions) => Promise<Client>
  readonly freeAddresses: (count: number) => Promise<readonly string[]>
  /** Starts `clustor` with these arguments. */
  readonly run: (words: readonly string[], options?: RunOptions) => Command
}

export interface RunOptions {
  readonly env?: Readonly<Record<string, string>>
  readonly onOutput?: (text: string, stream: 'stdout' | 'stderr') => void
}

/** A `clustor` that has been started. */
export interface Command {
  /** Its exit code or signal; null while it runs. */
  readonly ending: () => number | string | null
  readonly stderr: () => string
  readonly signal: (name: 'SIGTERM' | 'SIGKILL' | 'SIGSTOP' | 'SIGCONT') => void
  readonly finish: () => Promise<Ended>
}

const ownRoot = fileURLToPath(new URL('../../..', import.meta.url))

/** Small logs and slow timers keep a node cheap, and its leaders stable on a busy machine. */
const startFlags = [
  '--end-with-stdin',
  '--admin-listen=none',
  '--segment-bytes=1MiB',
  '--ledger-bytes-max=256KiB',
  '--durability=group',
  '--profile=wan',
  '--tick-ms=25',
  '--heartbeat-ms=100',
  '--slow-ms=1min',
  '--backup-lag-ms=1s',
  '--shutdown-timeout-ms=1s',
]

checkLentBytes()

const ownEnv = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !name.startsWith('CLUSTOR_')),
)

/** Real processes on loopback.
 *  @param root a built checkout; by default this one. @throws if it has not been built. */
export async function processHost(root = ownRoot): Promise<Host> {
  const main = path.resolve(root, 'dist/src/cli/main.js')
  if (!existsSync(main)) throw new Error(`${root} is not a built checkout: ${main} is missing`)
  const url = pathToFileURL(path.resolve(root, 'dist/src/client.js'))
  const library = (await import(url.href)) as { Client: typeof Client }
  return {
    startFlags,
    clientPauseMsMax: 250,
    connect: (options) => library.Client.connect(options),
    freeAddresses,
    run: (words, options) => runProcess([process.execPath, main, ...words], options),
  }
}

function runProcess(command: readonly string[], { env, onOutput }: RunOptions = {}): Command {
  const started = TestProcess.start(command, { env: { ...ownEnv, ...env } })
  const { child } = started
  for (const stream of ['stdout', 'stderr'] as const) {
    child[stream]?.on('data', (text: string) => onOutput?.(text, stream))
  }
  return {
    ending: () => child.signalCode ?? child.exitCode,
    stderr: () => started.stderr,
    signal: (name) => child.kill(name),
    finish: () => started.finish(),
  }
}
