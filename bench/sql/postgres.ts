/** A PostgreSQL primary with two standbys, one of which must flush each commit. pgbench makes one prepared call for a transaction. */
import { execFile, execFileSync, fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, chownSync, existsSync, readdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { ClustorError, messageOf } from '../../src/base/errors.js'
import { freePortRange, until } from '../../src/testing.js'
import { runClosedLoop } from '../cluster/closed-loop.js'
import { killChildren } from '../cluster/processes.js'
import { shareOf, sumOf } from './applications.js'
import type { ShopOrder, ShopResult } from './applications.js'
import { drawPayment } from './bank.js'
import { payThroughPostgres } from './libraries.js'
import { shopSchema } from './shop.js'
import { accountsPerBranch, isShopLoad, tellersPerBranch } from './system.js'
import type { Load, Sample, SqlSystem, SystemSettings } from './system.js'

const debianRoot = '/usr/lib/postgresql'

const payFunction = `
  CREATE FUNCTION pay (account int, teller int, branch int, amount int, is_tpcb bool) RETURNS int AS $$
  DECLARE balance int;
  BEGIN
    UPDATE pgbench_accounts SET abalance = abalance + amount WHERE aid = account;
    balance := (SELECT abalance FROM pgbench_accounts WHERE aid = account);
    IF is_tpcb THEN
      UPDATE pgbench_tellers SET tbalance = tbalance + amount WHERE tid = teller;
      UPDATE pgbench_branches SET bbalance = bbalance + amount WHERE bid = branch;
    END IF;
    INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (teller, branch, account, amount, now());
    RETURN balance;
  END $$ LANGUAGE plpgsql`

/** The directory of its programs. @throws ERR_INVALID_ARGUMENT */
export function findPostgres(): string {
  const versions = existsSync(debianRoot)
    ? readdirSync(debianRoot).sort((a, b) => Number(b) - Number(a))
    : []
  const found = [
    ...(process.env['PATH'] ?? '').split(path.delimiter),
    ...versions.map((version) => path.join(debianRoot, version, 'bin')),
  ].find((directory) =>
    ['initdb', 'pgbench', 'pg_basebackup'].every((name) => existsSync(path.join(directory, name))),
  )
  if (found !== undefined) return found
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    '--against postgres needs initdb and pgbench; install the package postgresql, or add their directory to PATH',
  )
}

export class Postgres implements SqlSystem {
  version = ''
  readonly #programs = findPostgres()
  readonly #user = unprivilegedUser()
  /** Other users of the machine can reach its port. */
  readonly #password = randomUUID()
  readonly #started: string[] = []
  readonly #applications: ChildProcess[] = []
  readonly #settings: SystemSettings
  readonly #port: number
  /** Of one client, in the last run of pgbench. The warm-up replaces this estimate. */
  #connectMs = 10

  static async start(settings: SystemSettings): Promise<Postgres> {
    const postgres = new Postgres(settings, await freePortRange(3))
    try {
      await postgres.#setUp()
      return postgres
    } catch (error) {
      await postgres[Symbol.asyncDispose]()
      throw error
    }
  }

  private constructor(settings: SystemSettings, port: number) {
    this.#settings = settings
    this.#port = port
  }

  async measure({ load, clients, seconds }: Load): Promise<Sample> {
    // Its pools connect during the warm-up.
    if (isShopLoad(load)) return this.#measureShop({ load, clients, seconds, warmUpSeconds: 0.5 })
    if (load === 'drizzle') return this.#measureDrizzle({ load, clients, seconds })
    const { scale, directory } = this.#settings
    const lines = [
      `\\set aid random(1, ${scale * accountsPerBranch})`,
      `\\set tid random(1, ${scale * tellersPerBranch})`,
      `\\set bid random(1, ${scale})`,
      '\\set delta random(-5000, 5000)',
      load === 'select'
        ? 'SELECT abalance FROM pgbench_accounts WHERE aid = :aid'
        : `SELECT pay(:aid, :tid, :bid, :delta, ${String(load === 'tpcb')})`,
    ]
    writeFileSync(path.join(directory, 'load.sql'), lines.join('\n'))
    // pgbench's time includes that for connecting, and its rate does not.
    const connectSeconds = Math.round((clients * this.#connectMs) / 1000)
    const words = [
      '--no-vacuum',
      '--protocol=prepared',
      '--file=load.sql',
      `--client=${clients}`,
      `--time=${seconds + connectSeconds}`,
    ]
    const output = await this.#run('pgbench', words)
    const connectMs = /^initial connection time = ([\d.]+)/m.exec(output)?.[1]
    if (connectMs !== undefined) this.#connectMs = Number(connectMs) / clients
    const rates = [...output.matchAll(/^tps = ([\d.]+)/gm)]
    if (rates.length > 0) return { perSecond: Number(rates.at(-1)?.[1]) }
    throw new ClustorError(
      'ERR_TIMEOUT',
      `pgbench finished no transaction with ${clients} clients; raise --seconds, or use an idle machine`,
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await killChildren(this.#applications)
    await Promise.allSettled(
      this.#started.map((name) => this.#run('pg_ctl', ['stop', '-D', name, '-m', 'immediate'])),
    )
  }

  #poolOptions(max: number): object {
    const login = { user: 'bench', password: this.#password, database: 'postgres' }
    return { host: '127.0.0.1', port: this.#port, max, idleTimeoutMillis: 0, ...login }
  }

  async #measureShop(order: ShopOrder): Promise<Sample> {
    const results = await this.#askApplications<ShopResult>((at) => shareOf(order, at))
    return { perSecond: sumOf(results).perSecond }
  }

  #askApplications<Reply>(messageFor: (position: number) => object): Promise<Reply[]> {
    const ask = async (child: ChildProcess, at: number): Promise<Reply> => {
      const exited = new AbortController()
      const onExit = (): void => exited.abort()
      child.once('exit', onExit).send(messageFor(at))
      const [reply] = (await once(child, 'message', exited)) as [Reply]
      child.off('exit', onExit)
      return reply
    }
    return Promise.all(this.#applications.map(ask))
  }

  async #measureDrizzle({ clients, seconds }: Load): Promise<Sample> {
    const { scale, signal } = this.#settings
    await using pool = payThroughPostgres(this.#poolOptions(clients))
    const result = await runClosedLoop({
      clients,
      // The pool connects meanwhile.
      warmUpMs: 1_000,
      measuredMs: 1_000 * seconds,
      request: () => pool.pay(drawPayment(scale)),
      signal,
      onMeasured: () => undefined,
    })
    if (result.failed === 0) return { perSecond: result.operations / result.seconds }
    throw new ClustorError(
      'ERR_UNAVAILABLE',
      `${result.failed} transactions failed on PostgreSQL; use an idle machine`,
    )
  }

  async #setUp(): Promise<void> {
    const { directory, scale, clientsMax, hasShop, signal } = this.#settings
    const sql = (text: string): Promise<string> => this.#run('psql', ['-XAtc', text])
    if (this.#user !== null) chownSync(directory, this.#user.uid, this.#user.gid)
    writeFileSync(path.join(directory, 'password'), this.#password)
    await this.#run('initdb', [
      '--auth=password',
      '--pwfile=password',
      '--username=bench',
      'primary',
    ])
    const settings = [
      'shared_buffers = 512MB',
      'max_wal_size = 4GB',
      `max_connections = ${2 * clientsMax + 20}`,
      "unix_socket_directories = ''",
    ]
    appendFileSync(path.join(directory, 'primary/postgresql.conf'), `${settings.join('\n')}\n`)
    await this.#startServer('primary')
    await this.#run('pgbench', ['--initialize', '--quiet', `--scale=${scale}`])
    await sql(payFunction)
    if (hasShop) await sql(`${shopSchema('pg')}; ANALYZE`)
    for (const name of ['standby1', 'standby2']) {
      await this.#run('pg_basebackup', ['--checkpoint=fast', '--write-recovery-conf', '-D', name])
      await this.#startServer(name)
    }
    await sql("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'")
    await sql('SELECT pg_reload_conf()')
    await until(
      async () =>
        signal.aborted ||
        (await sql("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'")) === '2',
    )
    this.version = `PostgreSQL ${await sql('SHOW server_version')}`
    const application = new URL('postgres-application.js', import.meta.url)
    if (hasShop) this.#applications.push(fork(application), fork(application), fork(application))
    await this.#askApplications(() => this.#poolOptions(Math.ceil(clientsMax / 3)))
  }

  async #startServer(name: string): Promise<void> {
    const port = this.#port + this.#started.push(name) - 1
    await this.#run('pg_ctl', [
      'start',
      '--wait',
      '-D',
      name,
      '-l',
      `${name}.log`,
      '-o',
      `-p ${port}`,
    ])
  }

  async #run(program: string, words: readonly string[]): Promise<string> {
    const { directory: cwd, signal } = this.#settings
    const env = {
      LC_ALL: 'C',
      PGHOST: '127.0.0.1',
      PGPORT: String(this.#port),
      PGUSER: 'bench',
      PGPASSWORD: this.#password,
      PGDATABASE: 'postgres',
    }
    const options = { cwd, env, ...this.#user, ...(program !== 'pg_ctl' && { signal }) }
    try {
      return (
        await promisify(execFile)(path.join(this.#programs, program), words, options)
      ).stdout.trim()
    } catch (cause) {
      signal.throwIfAborted()
      throw new ClustorError(
        'ERR_UNAVAILABLE',
        `${program} failed in ${cwd}: ${messageOf(cause)}`,
        { cause },
      )
    }
  }
}

/** PostgreSQL refuses to run as root. */
function unprivilegedUser(): { uid: number; gid: number } | null {
  const idOf = (flag: string): number =>
    Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }))
  return process.getuid?.() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : null
}
