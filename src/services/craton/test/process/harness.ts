import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts, ProcessCluster, TestProcess } from 'clustor/testing'
import type { Ended, PreparedCluster } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import { PostgresServer } from './postgres-server.js'

/** The package, as it is installed here. */
export const installed = fileURLToPath(new URL('../../../', import.meta.url))
export const launcher = (program: string): string[] => [
  process.execPath,
  path.join(installed, 'bin', `${program}.mjs`),
]
export const data = fileURLToPath(new URL('../../../../../../data/', import.meta.url))

const anyPorts = {
  CRATON_SERVER_HTTP_ADDRESS: '127.0.0.1:0',
  CRATON_TELEMETRY_METRICS_ADDRESS: '127.0.0.1:0',
}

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

/** A directory for one test, with the servers that run on it. Everything ends with the test. */
export class Bench extends ProcessCluster {
  readonly owner: Owner
  #postgres: Promise<PostgresServer> | undefined

  static async create(owner: Owner): Promise<Bench> {
    return new Bench(await Bench.prepare({ owner, names: [] }), owner)
  }

  private constructor(prepared: PreparedCluster, owner: Owner) {
    super(prepared)
    this.owner = owner
  }

  /** A PostgreSQL server, started by the first call. */
  postgres(): Promise<PostgresServer> {
    return (this.#postgres ??= PostgresServer.create(this.directory))
  }

  /** Starts a server, and resolves when it answers. */
  async start(
    args: readonly string[],
    environment: Record<string, string> = {},
  ): Promise<TestProcess> {
    // Variables would take precedence over the addresses in a file.
    const unlessConfigured = args.includes('--config') ? {} : anyPorts
    const server = this.background('craton-server', args, { ...unlessConfigured, ...environment })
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
    return TestProcess.run([...launcher(program), ...args], { env })
  }

  /** Starts a command that goes on until the test ends. */
  background(
    program: string,
    args: readonly string[],
    environment: Record<string, string> = {},
  ): TestProcess {
    const env = { ...process.env, ...environment }
    return this.launch(program, [...launcher(program), ...args], { env })
  }

  override async remove(): Promise<void> {
    await this.killAll()
    await (await this.#postgres)?.stop()
    await super.remove()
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
