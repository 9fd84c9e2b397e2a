import type { ChildProcess } from 'node:child_process'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { Writable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { CratonClient } from '../../index.js'

/** The package, as it is installed here. */
export const installed = fileURLToPath(new URL('../../../', import.meta.url))
const programs = path.join(installed, 'bin/')
export const data = fileURLToPath(new URL('../../../../../../data/', import.meta.url))

/** A test, or a file of them. */
interface Owner {
  teardown(end: () => Promise<void> | void): void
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
  background(program: string, args: readonly string[]): void {
    const child = spawn(process.execPath, [`${programs}${program}.mjs`, ...args], {
      stdio: ['ignore', 'ignore', 'inherit'],
    })
    this.#servers.push(child)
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
  readonly server: ChildProcess
}

export async function startServer(
  t: Owner,
  bench: Bench,
  directory: string,
  environment: Record<string, string> = {},
  stderr: 'inherit' | Writable = 'inherit',
): Promise<Started> {
  const [api = 0, cluster = 0, front = 0] = await freePorts(3)
  const args = ['--data-dir', directory, '--bind', `127.0.0.1:${api}`]
  const settings = {
    CRATON_LOG_LEVEL: 'error',
    CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${cluster}`,
    CRATON_SERVER_HTTP_ADDRESS: `127.0.0.1:${front}`,
    ...environment,
  }
  const server = await bench.start(args, settings, installed, stderr)
  const endpoint = `http://127.0.0.1:${api}`
  const client = new CratonClient({ endpoints: [endpoint] })
  t.teardown(() => {
    client.close()
  })
  return { client, endpoint, server, postgres: `postgresql://127.0.0.1:${front}/default` }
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
