import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import type { Load, Sample, Store } from './load.js'
import { cpuSecondsOf } from './processes.js'

const execute = promisify(execFile)
const programs = '/usr/lib/postgresql/15/bin'

/** The same read model, kept by a trigger in the transaction of the event: the cheapest way that PostgreSQL has. */
const readModel = `SET search_path TO message_store;
CREATE TABLE quakes (id text PRIMARY KEY, mag float8, place text);
CREATE FUNCTION keep_quakes() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  INSERT INTO quakes VALUES (NEW.data->>'id', (NEW.data->>'mag')::float8, NEW.data->>'place')
    ON CONFLICT (id) DO UPDATE SET mag = excluded.mag, place = excluded.place;
  RETURN NULL;
END $$;
CREATE TRIGGER quakes AFTER INSERT ON messages FOR EACH ROW WHEN (NEW.type = 'Quake') EXECUTE FUNCTION keep_quakes();`

/** What `makeAppend` gives craton, event for event. */
const event = `'Quake', format('{"id":"us%s-%s","mag":%s,"place":"22km NNE of Hualian, Taiwan","magType":"mww","status":"reviewed","url":"https://earthquake.usgs.gov/earthquakes/eventpage/us7000m9g4"}', (:client_id)::int, (random() * 999)::int, round((random() * 8)::numeric, 1))::jsonb`

/** PostgreSQL 15 with Message DB, driven by its own pgbench over a socket of the file system. */
export class PostgresStore implements Store {
  readonly name: string
  readonly #directory: string
  readonly #isOneCategory: boolean

  /** @param options `isOneCategory`: all streams in one, which is what gives consumers an order without gaps. */
  static async start(
    directory: string,
    { isOneCategory }: { readonly isOneCategory: boolean },
  ): Promise<PostgresStore> {
    const messageDb = await installMessageDb()
    const folder = await startPostgres(directory)
    const store = new PostgresStore(folder, isOneCategory)
    const { environment } = store
    await execute('bash', [path.join(messageDb, 'database', 'install.sh')], { env: environment })
    await execute('psql', ['-q', '-d', 'message_store', '-c', readModel], { env: environment })
    return store
  }

  private constructor(directory: string, isOneCategory: boolean) {
    this.name = isOneCategory ? 'Message DB, one category' : 'Message DB, a category a client'
    this.#directory = directory
    this.#isOneCategory = isOneCategory
  }

  get environment(): NodeJS.ProcessEnv {
    const session = '-c search_path=message_store,public -c client_min_messages=warning'
    return { ...process.env, PGHOST: this.#directory, PGUSER: 'postgres', PGOPTIONS: session }
  }

  async run({ clients, batch, seconds }: Load): Promise<Sample> {
    const folder = path.join(path.dirname(this.#directory), 'pgbench')
    await mkdir(folder)
    const stream = this.#isOneCategory ? `'net-' || :client_id` : `'net' || :client_id || '-1'`
    const write = `write_message(gen_random_uuid()::varchar, ${stream}, ${event})`
    await writeFile(
      path.join(folder, 'write.sql'),
      `SELECT count(${write}) FROM generate_series(1, ${batch});`,
    )
    const pid = await pidOf(this.#directory)
    const [cpuBefore, startMs] = [cpuSecondsOf(pid), performance.now()]
    await execute(
      'pgbench',
      [
        '-n',
        '-l',
        '-M',
        'prepared',
        '-f',
        'write.sql',
        `-c${clients}`,
        `-T${seconds}`,
        'message_store',
      ],
      { cwd: folder, env: this.environment },
    )
    const latencies = await readLatencies(folder)
    await rm(folder, { recursive: true })
    const passed = (performance.now() - startMs) / 1000
    return {
      events: latencies.length * batch,
      seconds,
      p50Ms: latencies[latencies.length >> 1] ?? 0,
      caughtUpSeconds: Math.min(passed, seconds),
      cpuSeconds: cpuSecondsOf(pid) - cpuBefore,
    }
  }

  async stop(): Promise<void> {
    await stopPostgres(this.#directory)
  }
}

/** @returns the data directory, which also has the server's socket. */
export async function startPostgres(directory: string, more = ''): Promise<string> {
  const folder = path.join(directory, 'postgres')
  await execute('install', ['-d', ...(isRoot ? ['-o', 'postgres'] : []), folder])
  await run('initdb', ['-D', folder, '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--locale=C'])
  const settings = `-c listen_addresses= -c unix_socket_directories=${folder} -c shared_buffers=1GB -c max_wal_size=4GB ${more}`
  await run('pg_ctl', ['-D', folder, '-o', settings, '-l', `${folder}/log`, '-w', 'start'])
  return folder
}

export const stopPostgres = (folder: string): Promise<void> =>
  run('pg_ctl', ['-D', folder, '-m', 'immediate', '-w', 'stop'])

export const pidOf = async (folder: string): Promise<number> =>
  Number.parseInt(await readFile(`${folder}/postmaster.pid`, 'utf8'))

/** pgbench's log has a line for each transaction, its microseconds third. */
async function readLatencies(folder: string): Promise<number[]> {
  const [name = ''] = (await readdir(folder)).filter((file) => file.startsWith('pgbench_log'))
  const lines = (await readFile(path.join(folder, name), 'utf8')).trim().split('\n')
  const latencies = lines.map((line) => Number(line.split(' ')[2]) / 1000)
  return latencies.sort((one, other) => one - other)
}

/** Message DB is SQL in an npm package; it stays in the cache between runs. */
async function installMessageDb(): Promise<string> {
  const cache = process.env['XDG_CACHE_HOME'] ?? path.join(homedir(), '.cache')
  const place = path.join(cache, 'clustor', 'bench-peers', 'message-db')
  const folder = path.join(place, 'node_modules', '@eventide', 'message-db')
  if (existsSync(folder)) return folder
  await mkdir(place, { recursive: true })
  await writeFile(path.join(place, 'package.json'), '{"private":true}')
  const words = ['install', '--ignore-scripts', '--no-audit', '--no-fund', '@eventide/message-db@1']
  await execute('npm', words, { cwd: place })
  return folder
}

/** PostgreSQL refuses to run as root. */
const isRoot = process.getuid?.() === 0

async function run(program: string, args: readonly string[]): Promise<void> {
  const command = [path.join(programs, program), ...args]
  if (isRoot) await execute('runuser', ['-u', 'postgres', '--', ...command])
  else await execute(command[0] ?? '', command.slice(1))
}
