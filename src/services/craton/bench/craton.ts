import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from 'clustor/testing'
import { CratonClient } from '../index.js'
import type { Load, Sample, Store } from './load.js'
import { runHttpClients } from './load.js'
import { pidOf, startPostgres, stopPostgres } from './postgres.js'
import { cpuSecondsOf, residentBytesOf } from './processes.js'

export const binDirectory = fileURLToPath(new URL('../../bin', import.meta.url))

const migration = `CREATE TABLE quakes (id text PRIMARY KEY, mag float8, place text);
CREATE RULE quakes AS ON INSERT TO events WHERE NEW.type = 'Quake' DO ALSO INSERT INTO quakes
  VALUES (NEW.data->>'id', (NEW.data->>'mag')::float8, NEW.data->>'place')
  ON CONFLICT (id) DO UPDATE SET mag = excluded.mag, place = excluded.place;`

/** One craton server as it comes: encrypted, synced, with receipts. */
export class CratonStore implements Store {
  readonly name: string
  readonly client: CratonClient
  readonly #server: ChildProcess
  readonly #port: number
  readonly #postgres: { readonly folder: string; readonly pid: number } | null

  /** @param serverSettings of a PostgreSQL server for the tables; null for the embedded one. */
  static async start(directory: string, serverSettings: string | null): Promise<CratonStore> {
    const store = await CratonStore.startBare(directory, serverSettings)
    await store.client.migrate('001_quakes.sql', migration)
    return store
  }

  /** Without a migration, so no tables are open. @param bin the programs of another build. */
  static async startBare(
    directory: string,
    serverSettings: string | null = null,
    bin = binDirectory,
  ): Promise<CratonStore> {
    const program = path.join(bin, 'craton-server.mjs')
    const folder = serverSettings === null ? null : await startPostgres(directory, serverSettings)
    const [port = 0, cluster = 0, sql = 0, metrics = 0] = await freePorts(4)
    const args = [
      '--data-dir',
      path.join(directory, 'craton'),
      '--bind',
      `127.0.0.1:${port}`,
      '--log-level',
      'error',
    ]
    const environment = {
      CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${cluster}`,
      CRATON_SERVER_HTTP_ADDRESS: `127.0.0.1:${sql}`,
      CRATON_TELEMETRY_METRICS_ADDRESS: `127.0.0.1:${metrics}`,
      ...(folder === null
        ? {}
        : {
            CRATON_PROJECTIONS_POSTGRES_URL: `postgresql://postgres@localhost/postgres?host=${folder}`,
          }),
    }
    const server = spawn(process.execPath, [...nodeFlags(), program, ...args], {
      env: { ...process.env, ...environment },
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    await Promise.race([once(server.stdout, 'data'), once(server, 'exit').then(failed)])
    server.stdout.resume()
    return new CratonStore(
      server,
      port,
      folder === null ? null : { folder, pid: await pidOf(folder) },
    )
  }

  private constructor(
    server: ChildProcess,
    port: number,
    postgres: { folder: string; pid: number } | null,
  ) {
    this.name = postgres === null ? 'craton, embedded' : 'craton, with a server'
    this.client = new CratonClient({ endpoints: [`http://127.0.0.1:${port}`], timeoutMs: 600_000 })
    this.#server = server
    this.#port = port
    this.#postgres = postgres
  }

  /** Of the node, and of PostgreSQL in either place. */
  get cpuSeconds(): number {
    return (
      cpuSecondsOf(this.#server.pid ?? 0) +
      (this.#postgres === null ? 0 : cpuSecondsOf(this.#postgres.pid))
    )
  }

  /** Of the node and of its embedded databases. */
  get residentBytes(): number {
    return residentBytesOf(this.#server.pid ?? 0)
  }

  get endpoint(): string {
    return `http://127.0.0.1:${this.#port}`
  }

  /** Of the node. */
  get peakMegabytes(): number {
    const status = readFileSync(`/proc/${this.#server.pid ?? 0}/status`, 'utf8')
    return Math.round(Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) / 1024)
  }

  async run(load: Load): Promise<Sample> {
    const [cpuBefore, startMs] = [this.cpuSeconds, performance.now()]
    const sample = await runHttpClients(this.#port, load)
    // A linearizable query waits until the tables have every event.
    await this.client.sql('SELECT 1')
    return {
      ...sample,
      caughtUpSeconds: (performance.now() - startMs) / 1000,
      cpuSeconds: this.cpuSeconds - cpuBefore,
    }
  }

  async stop(): Promise<void> {
    this.client.close()
    const ended = once(this.#server, 'exit')
    this.#server.kill('SIGTERM')
    await ended
    if (this.#postgres !== null) await stopPostgres(this.#postgres.folder)
  }
}

/** Such as `--cpu-prof`, for who wants to know where the time goes. */
const nodeFlags = (): string[] =>
  (process.env['CRATON_NODE_FLAGS'] ?? '').split(' ').filter(Boolean)

function failed(): never {
  throw new Error('craton-server ended before it answered')
}
