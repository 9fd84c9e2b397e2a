import type { ChildProcess } from 'node:child_process'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createWriteStream, readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { Writable } from 'node:stream'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { CratonClient } from '../../index.js'

/** The package, as it is installed here. */
export const installed = fileURLToPath(new URL('../../../', import.meta.url))
const programs = path.join(installed, 'bin/')
export const data = fileURLToPath(new URL('../../../../../../data/', import.meta.url))

/** A test, or a file of them. */
export interface Owner {
  teardown(end: () => Promise<void> | void): void
}

/** For what the tests of a file share. */
export function wholeFile(): Owner & { readonly end: () => Promise<void> } {
  const ends: (() => Promise<void> | void)[] = []
  return {
    teardown: (end) => {
      ends.unshift(end)
    },
    end: async () => {
      for (const end of ends) await end()
    },
  }
}

/** Asks until the answer is yes; a question that fails counts as no. */
export async function until(what: string, holds: () => Promise<boolean> | boolean): Promise<void> {
  let cause: unknown
  for (const endMs = Date.now() + 90_000; Date.now() < endMs;) {
    try {
      if (await holds()) return
    } catch (error) {
      cause = error
    }
    await setTimeout(100)
  }
  throw new Error(`waited in vain for ${what}`, { cause })
}

export async function stop(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.kill(signal)) await once(child, 'exit')
}

/** What a command printed, and how it ended. */
export interface Ended {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

/** A directory for one test, with the servers that run on it. Everything ends with the test. */
export class Bench {
  readonly directory: string
  readonly #servers: ChildProcess[] = []

  static async create(t: Owner): Promise<Bench> {
    const bench = new Bench(await mkdtemp(path.join(tmpdir(), 'craton-')))
    t.teardown(() => bench.#remove())
    return bench
  }

  private constructor(directory: string) {
    this.directory = directory
  }

  /** Starts a server, and resolves when it answers. @param folder of the package that it is from. @param stderr an open file for its log. */
  async start(
    args: readonly string[],
    environment: Record<string, string> = {},
    folder = installed,
    stderr: 'inherit' | Writable = 'inherit',
  ): Promise<ChildProcess> {
    const program = path.join(folder, 'bin', 'craton-server.mjs')
    const child = spawn(process.execPath, [program, ...args], {
      env: { ...process.env, ...environment },
      stdio: ['ignore', 'pipe', stderr],
    })
    this.#servers.push(child)
    await Promise.race([once(child.stdout, 'data'), once(child, 'exit').then(failed)])
    child.stdout.resume()
    return child
  }

  /** Runs one of the commands to its end. */
  run(
    program: string,
    args: readonly string[],
    environment: Record<string, string> = {},
  ): Promise<Ended> {
    const env = { ...process.env, XDG_CONFIG_HOME: this.directory, ...environment }
    return new Promise((resolve) => {
      execFile(
        process.execPath,
        [`${programs}${program}.mjs`, ...args],
        { env, maxBuffer: 1e8 },
        (error, stdout, stderr) => {
          resolve({
            code: typeof error?.code === 'number' ? error.code : error === null ? 0 : 1,
            stdout,
            stderr,
          })
        },
      )
    })
  }

  /** Starts a command that goes on until the test ends. */
  background(
    program: string,
    args: readonly string[],
    environment: Record<string, string> = {},
    stderr: 'inherit' | Writable = 'inherit',
  ): ChildProcess {
    const child = spawn(process.execPath, [`${programs}${program}.mjs`, ...args], {
      env: { ...process.env, ...environment },
      stdio: ['ignore', 'ignore', stderr],
    })
    this.#servers.push(child)
    return child
  }

  /** A file for the log of the next process. */
  async journal(): Promise<{ readonly stream: Writable; readonly read: () => string }> {
    const file = path.join(this.directory, `journal-${this.#servers.length}`)
    const stream = createWriteStream(file)
    await once(stream, 'open')
    return { stream, read: () => readFileSync(file, 'utf8') }
  }

  async #remove(): Promise<void> {
    for (const child of this.#servers) child.kill('SIGKILL')
    await rm(this.directory, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 })
  }
}

function failed(): never {
  throw new Error('the server ended before it answered')
}

/** A node alone, and its client. */
interface Started {
  readonly client: CratonClient
  readonly endpoint: string
  /** What `psql` connects with. */
  readonly postgres: string
  readonly metrics: string
  readonly server: ChildProcess
}

export async function startServer(
  t: Owner,
  bench: Bench,
  directory: string,
  environment: Record<string, string> = {},
  stderr: 'inherit' | Writable = 'inherit',
): Promise<Started> {
  const [api = 0, cluster = 0, front = 0, metrics = 0] = await freePorts(4)
  const args = ['--data-dir', directory, '--bind', `127.0.0.1:${api}`]
  const settings = {
    CRATON_LOG_LEVEL: 'error',
    CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${cluster}`,
    CRATON_SERVER_HTTP_ADDRESS: `127.0.0.1:${front}`,
    CRATON_TELEMETRY_METRICS_ADDRESS: `127.0.0.1:${metrics}`,
    ...environment,
  }
  const server = await bench.start(args, settings, installed, stderr)
  const endpoint = `http://127.0.0.1:${api}`
  const client = new CratonClient({ endpoints: [endpoint] })
  t.teardown(() => {
    client.close()
  })
  return {
    client,
    endpoint,
    server,
    metrics: `http://127.0.0.1:${metrics}/metrics`,
    postgres: `postgresql://127.0.0.1:${front}/default`,
  }
}

/** Ports that were free a moment ago. */
export async function freePorts(count: number): Promise<number[]> {
  const servers = await Promise.all(
    Array.from({ length: count }, async () => {
      const server = createServer().listen(0, '127.0.0.1')
      await once(server, 'listening')
      return server
    }),
  )
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))))
  return ports
}
