/** What the node sees of an application under `clustor/register`, and what its backups and child processes get. */
import { readFileSync } from 'node:fs'
import ava from 'ava'

import { until } from '../../src/testing.js'
import { clustor, untilOutput } from '../cluster/command.js'
import { testNeeding } from '../support/needs.js'
import { hasBuiltInDriver } from './fixtures/driver.js'
import type { App } from './fixtures/mounted-app.js'
import { MountedCluster } from './fixtures/mounted-cluster.js'

const driver = new URL('fixtures/driver.js', import.meta.url).href
let cluster: MountedCluster
const inApp = <Result, Input>(code: (app: App, input: Input) => Result, input?: Input) =>
  cluster.run('n1', code, input)
const command = (...words: string[]) => clustor([...words, '--endpoints', cluster.endpoint('n1')])
const test = ava.serial

ava.before(async () => {
  cluster = new MountedCluster(await MountedCluster.prepare({ names: ['n1'] }))
  // Only a node with that listener has metrics.
  cluster.configure('n1', { adminListen: '127.0.0.1:0' })
  await cluster.startNode('n1')
  await inApp(({ db }) => db.exec('CREATE TABLE a (v UNIQUE)'))
})
ava.after.always(() => cluster.remove())

test('the statements of all threads are counted by name, without values or local databases', async (t) => {
  await inApp(async ({ db, open, attempt }, url) => {
    for (const value of ['secret1', 'secret2', 'secret2'])
      attempt(() => db.exec(`INSERT INTO a VALUES ('${value}')`))
    const query = db.prepare('SELECT v FROM a WHERE v > ?')
    query.get('secret')
    query.all('secret')
    Array.from(db.prepare('SELECT v AS iterated FROM a').iterate())
    for (let round = 0; round < 3; round++) {
      attempt(() => db.exec("INSERT INTO a VALUES ('it's secret')"))
      attempt(() => db.prepare('SELECT secret FROM missing'))
    }
    open(':memory:').exec('CREATE TABLE only_local (v)')
    const { Worker } = await import('node:worker_threads')
    const source = `import { connect } from '${url}'; connect('app.db').exec('DELETE FROM a WHERE v = 7')`
    ;(await import('node:fs')).writeFileSync('worker.mjs', source)
    await (await import('node:events')).default.once(new Worker('./worker.mjs'), 'exit')
  }, driver)

  const file = cluster.path('diagnostics.json')
  const text = await until(async () => {
    await command('diagnostics', 'export', '--out', file)
    const found = readFileSync(file, 'utf8')
    return found.includes('DELETE FROM a') && found
  })
  const figuresOf = (name: string) =>
    ['calls', 'call_errors'].map((metric) => {
      const line = text.split('\\n').find((each) => {
        return each.startsWith(`clustor_${metric}_total{`) && each.includes(`name=\\"${name}\\"`)
      })
      return Number(line?.split(' ').at(-1))
    })
  t.deepEqual(figuresOf('INSERT INTO a VALUES (?)'), [3, 1])
  t.deepEqual(figuresOf('SELECT v FROM a WHERE v > ?'), [2, 0])
  t.deepEqual(figuresOf('SELECT v AS iterated FROM a'), [1, 0])
  t.deepEqual(figuresOf('INSERT … a …'), [3, 3])
  t.deepEqual(figuresOf('SELECT … missing …'), [3, 3])
  t.deepEqual(figuresOf('DELETE FROM a WHERE v = ?'), [1, 0])
  t.notRegex(text, /secret|only_local/)
  const { stdout } = await until(async () => {
    const result = await command('why')
    return result.code === 0 && result
  })
  t.regex(stdout, /SELECT … missing … .* failed in 3 of 3 calls on n1.*no such table: missing/)
})

test("why names the statement of the connection that holds the write lock, and not another's", async (t) => {
  await inApp(({ db, open, column }) => {
    db.exec("BEGIN; INSERT INTO a VALUES ('tea')")
    column('SELECT max(v) FROM a')
    column('SELECT count(*) FROM a', open())
  })

  const { stdout } = await untilOutput(() => command('why'), /has kept all writes to shop waiting/)

  t.regex(
    stdout,
    /last write is: BEGIN; INSERT INTO a VALUES \(\?\); its last statement is: SELECT max/,
  )
  await inApp(({ db }) => db.exec('COMMIT'))
})

test('why reports an application that its reads block, with the statement and the remedy', async (t) => {
  await inApp(({ db }) => {
    const query = db.prepare("SELECT v FROM a WHERE v = 'tea'")
    const timer = setInterval(() => Array.from({ length: 200 }, () => query.get()))
    process.once('message', () => clearInterval(timer))
  })

  const { stdout } = await untilOutput(() => command('why'), /blocked the application on n1/)

  await inApp(() => undefined)
  t.regex(stdout, /\d+ % of the last .*linearizable reads.*: SELECT v FROM a WHERE v = \?/)
  t.regex(stdout, /staleMs = 100/)
})

/** One connection inserts a row after each step. `counts` are the rows that the source then sees. */
const backUpUnderWrites = (writerName: 'source' | 'other') =>
  inApp(async ({ db, open, column }, name) => {
    db.exec('DELETE FROM a; CREATE TABLE IF NOT EXISTS large AS SELECT zeroblob(1000000) AS v')
    const source = open()
    const writer = name === 'source' ? source : open()
    const counts: unknown[] = []
    const progress = (): number => {
      if (counts.length === 50) throw new Error('the backup keeps beginning again')
      writer.exec(`INSERT INTO a VALUES (${counts.length})`)
      counts.push(...column('SELECT count(*) FROM a', source))
      return 50
    }
    type Backup = (...values: unknown[]) => Promise<unknown>
    const own = source as { backup?: Backup }
    const builtIn = () => process.getBuiltinModule('node:sqlite') as { backup: Backup }
    await (own.backup?.('copy.db', { progress }) ??
      builtIn().backup(source, 'copy.db', { rate: 50, progress }))
    const copy = open('copy.db')
    const checks = ['SELECT count(*) FROM a', 'SELECT length(v) FROM large', 'PRAGMA quick_check']
    return { counts, copied: checks.flatMap((sql) => column(sql, copy)) }
  }, writerName)

test('backup() includes what its own connection writes meanwhile', async (t) => {
  const { counts, copied } = await backUpUnderWrites('source')

  t.true(counts.length > 3)
  t.deepEqual(copied, [counts.length, 1_000_000, 'ok'])
})

test('backup() ends while another connection keeps writing, and has all its writes', async (t) => {
  const { counts, copied } = await backUpUnderWrites('other')

  t.is(counts.at(-1), counts.length)
  t.deepEqual(copied, [counts.length, 1_000_000, 'ok'])
})

test('backup() waits for a transaction that its own connection begins meanwhile', async (t) => {
  const copied = await inApp(async ({ db, open, column }) => {
    db.exec('DELETE FROM a; CREATE TABLE IF NOT EXISTS large AS SELECT zeroblob(1000000) AS v')
    const source = open()
    let hasBegun = false
    const progress = ({ totalPages = 0, remainingPages = 0 }): void => {
      if (hasBegun || remainingPages === totalPages) return
      hasBegun = true
      source.exec('BEGIN; INSERT INTO a VALUES (1)')
      setTimeout(() => source.exec('COMMIT'), 200)
    }
    type Backup = (...values: unknown[]) => Promise<unknown>
    const own = source as { backup?: Backup }
    const builtIn = () => process.getBuiltinModule('node:sqlite') as { backup: Backup }
    await (own.backup?.('copy.db', { progress }) ??
      builtIn().backup(source, 'copy.db', { progress }))
    return column('SELECT v FROM a', open('copy.db'))
  })

  t.deepEqual(copied, [1])
})

test('a child process is told why it cannot open the mount, also from another directory', async (t) => {
  const [here, elsewhere] = await inApp(async (_, url) => {
    const { spawnSync } = await import('node:child_process')
    const program = `const { connect } = await import('${url}')
      connect(':memory:').exec('CREATE TABLE a (v)')
      try { connect(process.argv[1]).exec('CREATE TABLE b (v)') }
      catch ({ code, errcode, message }) { console.log(errcode ?? code, message) }`
    const words = [...process.execArgv, '--input-type=module', '-e', program]
    const run = (cwd: string, path: string) =>
      spawnSync(process.execPath, [...words, path], { cwd, encoding: 'utf8' }).stdout
    return [run('.', 'app.db'), run('..', 'n1-home/app.db')]
  }, driver)

  const message =
    /^(26|SQLITE_NOTADB) file is not a database: \S+app\.db is a mount .* a child of the process that runs the node.* set main/
  t.regex(here, message)
  t.regex(elsewhere, message)
})

test('a child process opens its own file with the name of the mount', async (t) => {
  const printed = await inApp(async ({ db }, url) => {
    const { spawnSync } = await import('node:child_process')
    const { mkdirSync } = await import('node:fs')
    for (const directory of ['copied', 'empty']) mkdirSync(directory)
    db.exec("VACUUM INTO 'copied/app.db'")
    const program = `const { connect } = await import('${url}')
      connect('app.db').exec('CREATE TABLE own (v)')
      console.log('opened')`
    const words = [...process.execArgv, '--input-type=module', '-e', program]
    const env = { ...process.env, CLUSTOR_CONFIG: `${process.cwd()}/clustor.toml` }
    return ['copied', 'empty'].map(
      (cwd) => spawnSync(process.execPath, words, { cwd, env, encoding: 'utf8' }).stdout,
    )
  }, driver)

  t.deepEqual(printed, ['opened\n', 'opened\n'])
})

// This is the last test, because the application's statements lose their quoted names from here on.
testNeeding(
  'node:sqlite',
  hasBuiltInDriver,
  'no string in double quotes, and no text that was not compiled, is shown',
  async (t) => {
    await inApp(({ db }) => {
      db.prepare('SELECT "v" AS named FROM "a"; secret1 secret2').all()
      const { DatabaseSync } = process.getBuiltinModule('node:sqlite') as {
        DatabaseSync: new (path: string, options: object) => typeof db
      }
      const lax = new DatabaseSync('app.db', { enableDoubleQuotedStringLiterals: true })
      lax.exec('SELECT "secret3"')
      lax.exec('CREATE TABLE b AS SELECT "secret4"; SELECT "secret5;secret6"')
      lax.prepare('SELECT coalesce(v, "secret7") AS last FROM "a" WHERE "secret8" = "a".v').all()
    })

    const file = cluster.path('quoted.json')
    const text = await until(async () => {
      await command('diagnostics', 'export', '--out', file)
      const found = readFileSync(file, 'utf8').replaceAll('\\', '')
      return found.includes('AS last') && found
    })

    t.notRegex(text, /secret/)
    t.true(text.includes('SELECT "v" AS named FROM "a"'))
    t.true(text.includes('SELECT coalesce(v, ?) AS last FROM "a" WHERE ? = "a".v'))
  },
  ava.serial,
)
