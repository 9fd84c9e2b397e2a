import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { CratonClient } from '../index.js'
import type { Load, Sample, Store } from './load.js'
import { runHttpClients } from './load.js'
import { cpuSecondsOf } from './processes.js'

const program = fileURLToPath(new URL('../../bin/craton-server.mjs', import.meta.url))

const migration = `CREATE TABLE quakes (id text PRIMARY KEY, mag float8, place text);
CREATE RULE quakes AS ON INSERT TO events WHERE NEW.type = 'Quake' DO ALSO INSERT INTO quakes
  VALUES (NEW.data->>'id', (NEW.data->>'mag')::float8, NEW.data->>'place')
  ON CONFLICT (id) DO UPDATE SET mag = excluded.mag, place = excluded.place;`

/** One craton server as it comes: encrypted, synced, with receipts. */
export class CratonStore implements Store {
  readonly name = 'craton'
  readonly #server: ChildProcess
  readonly #client: CratonClient
  readonly #port: number

  static async start(
    directory: string,
    [port = 0, cluster = 0, sql = 0, metrics = 0]: readonly number[],
  ): Promise<CratonStore> {
    const folder = path.join(directory, 'craton')
    const args = ['--data-dir', folder, '--bind', `127.0.0.1:${port}`, '--log-level', 'error']
    const environment = {
      CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${cluster}`,
      CRATON_SERVER_HTTP_ADDRESS: `127.0.0.1:${sql}`,
      CRATON_TELEMETRY_METRICS_ADDRESS: `127.0.0.1:${metrics}`,
    }
    const server = spawn(process.execPath, [...nodeFlags(), program, ...args], {
      env: { ...process.env, ...environment },
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    await Promise.race([once(server.stdout, 'data'), once(server, 'exit').then(failed)])
    server.stdout.resume()
    const client = new CratonClient({ endpoints: [`http://127.0.0.1:${port}`] })
    await client.migrate('001_quakes.sql', migration)
    return new CratonStore(server, client, port)
  }

  private constructor(server: ChildProcess, client: CratonClient, port: number) {
    this.#server = server
    this.#client = client
    this.#port = port
  }

  async run(load: Load): Promise<Sample> {
    const pid = this.#server.pid ?? 0
    const [cpuBefore, startMs] = [cpuSecondsOf(pid), performance.now()]
    const sample = await runHttpClients(this.#port, load)
    // A linearizable query waits until the tables have every event.
    await this.#client.sql('SELECT 1')
    return {
      ...sample,
      caughtUpSeconds: (performance.now() - startMs) / 1000,
      cpuSeconds: cpuSecondsOf(pid) - cpuBefore,
    }
  }

  async stop(): Promise<void> {
    this.#client.close()
    const ended = once(this.#server, 'exit')
    this.#server.kill('SIGTERM')
    await ended
  }
}

/** Such as `--cpu-prof`, for who wants to know where the time goes. */
const nodeFlags = (): string[] =>
  (process.env['CRATON_NODE_FLAGS'] ?? '').split(' ').filter(Boolean)

function failed(): never {
  throw new Error('craton-server ended before it answered')
}
