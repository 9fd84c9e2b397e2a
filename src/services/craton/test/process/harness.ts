import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts, TestProcess, until as eventually } from 'clustor/testing'
import type { Ended } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import { PostgresServer } from './postgres-server.js'

/** The package, as it is installed here. */
export const installed = fileURLToPath(new URL('../../../', import.meta.url))
const launcher = (program: string, folder: string): string[] => [
  process.execPath,
  path.join(folder, 'bin', `${program}.mjs`),
]
export const data = fileURLToPath(new URL('../../../../../../data/', import.meta.url))

/** A test, or a file of them. */
export interface Owner {
  teardown(end: () => unknown): void
}

/** For what the tests of a file share. */
export function wholeFile(): Owner & { readonly end: () => Promise<void> } {
  const ends: (() => unknown)[] = []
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
  await eventually(holds, { what })
}

/** A directory for one test, with the servers that run on it. Everything ends with the test. */
export class Bench {
  readonly directory: string
  readonly #servers: TestProcess[] = []
  #postgres: Promise<PostgresServer> | undefined

  static async create(t: Owner): Promise<Bench> {
    const bench = new Bench(await mkdtemp(path.join(tmpdir(), 'craton-')))
    t.teardown(() => bench.#remove())
    return bench
  }

  private constructor(directory: string) {
    this.directory = directory
  }

  /** A PostgreSQL server, started by the first call. */
  postgres(): Promise<PostgresServer> {
    return (this.#postgres ??= PostgresServer.create(this.directory))
  }

  /** Starts a server, and resolves when it answers. @param folder of the package that it is from. */
  async start(
    args: readonly string[],
    environment: Record<string, string> = {},
    folder = installed,
  ): Promise<TestProcess> {
    const server = this.background('craton-server', args, environment, folder)
    await server.printed()
    return server
  }

  /** Runs one of the commands to its end. */
  run(
    program: string,
    args: readonly string[],
    environment: Record<string, string> = {},
  ): Promise<Ended> {
    const env = { ...process.env, XDG_CONFIG_HOME: this.directory, ...environment }
    return TestProcess.run([...launcher(program, installed), ...args], { env })
  }

  /** Starts a command that goes on until the test ends. */
  background(
    program: string,
    args: readonly string[],
    environment: Record<string, string> = {},
    folder = installed,
  ): TestProcess {
    const env = { ...process.env, ...environment }
    const started = TestProcess.start([...launcher(program, folder), ...args], { env, echo: true })
    this.#servers.push(started)
    return started
  }

  async #remove(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.kill()))
    await (await this.#postgres)?.stop()
    await rm(this.directory, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 })
  }
}

/** Whether `startServer` keeps the tables on a PostgreSQL server: `CRATON_TEST_BACKEND=server`. */
export const isOnServer = process.env['CRATON_TEST_BACKEND'] === 'server'

/** A node alone, and its client. */
interface Started {
  readonly client: CratonClient
  readonly endpoint: string
  /** What `psql` connects with. */
  readonly postgres: string
  readonly metrics: string
  readonly server: TestProcess
}

export async function startServer(
  t: Owner,
  bench: Bench,
  directory: string,
  environment: Record<string, string> = {},
): Promise<Started> {
  const [api = 0, cluster = 0, front = 0, metrics = 0] = await freePorts(4)
  const args = ['--data-dir', directory, '--bind', `127.0.0.1:${api}`]
  const settings = {
    CRATON_LOG_LEVEL: 'error',
    CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${cluster}`,
    CRATON_SERVER_HTTP_ADDRESS: `127.0.0.1:${front}`,
    CRATON_TELEMETRY_METRICS_ADDRESS: `127.0.0.1:${metrics}`,
    ...(isOnServer ? { CRATON_PROJECTIONS_POSTGRES_URL: (await bench.postgres()).url } : {}),
    ...environment,
  }
  const server = await bench.start(args, settings)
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
