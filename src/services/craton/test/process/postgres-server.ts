import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { promisify } from 'node:util'
import { freePorts } from 'clustor/testing'

const execute = promisify(execFile)
const programs = '/usr/lib/postgresql/15/bin'
/** PostgreSQL refuses to run as root. */
const isRoot = process.getuid?.() === 0

export const hasPostgres = existsSync(programs)

/** Debian's PostgreSQL on a free port. `postgres` needs no password; `craton` is no superuser, and it and all other roles need theirs. */
export class PostgresServer {
  readonly port: number
  readonly directory: string

  /** @param folder gets the data directory. */
  static async create(folder: string): Promise<PostgresServer> {
    const [port = 0] = await freePorts(1)
    const server = new PostgresServer(port, path.join(folder, 'postgres-server'))
    if (isRoot) await execute('chmod', ['a+rx', folder])
    await server.startEmpty()
    return server
  }

  private constructor(port: number, directory: string) {
    this.port = port
    this.directory = directory
  }

  /** For `projections.postgres_url`. */
  get url(): string {
    return `postgresql://craton:se%2Fcret@127.0.0.1:${this.port}/postgres`
  }

  urlOf(database: string): string {
    return `postgresql://postgres@127.0.0.1:${this.port}/${database}`
  }

  /** Runs a statement as the superuser. */
  async ask(sql: string, database = 'postgres'): Promise<string> {
    return (await execute('psql', ['-XAt', this.urlOf(database), '-c', sql])).stdout.trim()
  }

  async cratonDatabases(): Promise<string[]> {
    const names = await this.ask(
      `SELECT datname FROM pg_database WHERE datname ~ '^craton_' ORDER BY oid`,
    )
    return names.split('\n').filter((name) => name !== '')
  }

  async dropCratonDatabases(): Promise<void> {
    for (const name of await this.cratonDatabases())
      await this.ask(`DROP DATABASE ${name} WITH (FORCE)`)
  }

  /** Starts with new files, as after the loss of a disk. */
  async startEmpty(): Promise<void> {
    const { directory } = this
    await rm(directory, { recursive: true, force: true })
    await execute('install', ['-d', ...(isRoot ? ['-o', 'postgres'] : []), directory])
    await run('initdb', [
      '-D',
      directory,
      '-U',
      'postgres',
      '-A',
      'trust',
      '-E',
      'UTF8',
      '--locale=C',
      '-N',
    ])
    const access = 'host all postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n'
    await writeFile(path.join(directory, 'pg_hba.conf'), access)
    await this.start()
    await this.ask(`CREATE ROLE craton LOGIN CREATEDB CREATEROLE PASSWORD 'se/cret'`)
  }

  async start(): Promise<void> {
    const settings = `-p ${this.port} -c listen_addresses=127.0.0.1 -c unix_socket_directories= -c fsync=off -c timezone=America/Lima`
    await run('pg_ctl', [
      '-D',
      this.directory,
      '-o',
      settings,
      '-l',
      `${this.directory}/log`,
      '-w',
      'start',
    ])
  }

  /** As in a crash. */
  async stop(): Promise<void> {
    if (existsSync(path.join(this.directory, 'postmaster.pid')))
      await run('pg_ctl', ['-D', this.directory, '-m', 'immediate', 'stop'])
  }
}

async function run(program: string, args: readonly string[]): Promise<void> {
  const command = [path.join(programs, program), ...args]
  if (isRoot) await execute('runuser', ['-u', 'postgres', '--', ...command], { cwd: '/' })
  else await execute(command[0] ?? '', command.slice(1))
}
