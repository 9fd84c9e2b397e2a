/** The page store under a real driver. native/test/page_*_test.cc has its crashes. */
import { cpSync, readdirSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { Readable } from 'node:stream'

import type { ExecutionContext } from 'ava'

import { asIndex } from '../../src/base/ids.js'
import { encodeTask } from '../../src/database/tasks/task-entry.js'
import { syncState } from '../../src/index.js'
import type { TypedMachine } from '../../src/machine/runtime/typed-machine.js'
import type { FileFormat } from '../../src/machine/storage/file-host.js'
import { temporaryName } from './fixtures/plaintext-watch.js'
import { defineDatabase } from '../../src/sqlite.js'
import type { SqliteConnection } from '../../src/sqlite.js'
import { SmallDisk } from '../cluster/small-disk.js'
import { mountingTest } from '../support/mounting.js'
import { testNeeding } from '../support/needs.js'
import type { Declare } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { connect, connectWithoutAddon } from './fixtures/driver.js'
import { openDatabase, testOn, testOnBothLogs, testOnStatements } from './fixtures/lone-database.js'
import { fileHost } from './fixtures/file-host.js'

const formats = ['wal', 'checksummed', 'encrypted'] as const
/** A plain file needs a statement log. */
const testOnLogsOf = (format: FileFormat) => (format === 'wal' ? testOnStatements : testOnBothLogs)
const secret = 'the secret row'
const never = new AbortController().signal
const fill = (count: number): string =>
  `WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT ${count})
   INSERT INTO notes SELECT '${secret} ' || i || hex(zeroblob(100)) FROM s`

const define = (open = connect) =>
  defineDatabase({
    connect(file) {
      const connection = open(file)
      const options = { deterministic: true, varargs: true }
      connection.function('initial', options, (text: string) => text.slice(0, 1))
      return connection
    },
    migrations: [
      { name: '1', sql: 'CREATE TABLE notes (text); CREATE INDEX own ON notes (initial(text))' },
    ],
    commands: { exec: (db, sql: string) => db.exec(sql) },
    queries: {
      select: (db, sql: string) => db.prepare<object>(sql).get(),
      summary: (db) => db.prepare<object>('SELECT count(*), sum(rowid) FROM notes').get(),
    },
  })

function open(
  t: ExecutionContext,
  format: FileFormat,
  { directory = temporaryDirectory(t), definition = define(), host = fileHost(format) } = {},
) {
  const replica = openDatabase(t, definition, { directory, host })
  const file = path.join(directory, 'state.db')
  return { ...replica, host, directory, file, care: replica.machine.state.file! }
}

const moment = ({ state }: TypedMachine) => ({ index: asIndex(state.savedIndex), signal: never })
const sync = async (machine: TypedMachine) => machine[syncState](moment(machine))
const copyOf = async (machine: TypedMachine) =>
  Readable.from(await Readable.from(machine.snapshot(moment(machine))).toArray())

function countOutside(file: string): unknown {
  const outside = connect(file)
  try {
    return Object.values(outside.prepare('SELECT count(*) FROM notes').get() as object)[0]
  } finally {
    outside.close()
  }
}

testOnBothLogs('a checksummed file is a SQLite file, which lags until a checkpoint', async (t) => {
  const { commands, machine, file, care } = open(t, 'checksummed')
  await commands.exec(fill(500))
  await sync(machine)

  await commands.exec(fill(500))

  t.deepEqual([care.format, countOutside(file)], ['checksummed', 500])
  await sync(machine)
  t.is(countOutside(file), 1000)
  const outside = connect(file)
  t.throws(() => outside.exec('PRAGMA busy_timeout = 0; BEGIN IMMEDIATE'), {
    message: /locked/,
    any: true,
  })
  outside.close()
})

testOnBothLogs('an outside reader holds up checkpoints, but no write or copy', async (t) => {
  const [source, target] = [open(t, 'checksummed'), open(t, 'checksummed')]
  await sync(source.machine)
  const outside = connect(source.file)
  outside.exec('BEGIN; SELECT * FROM notes')
  await source.commands.exec(fill(500))

  await t.throwsAsync(sync(source.machine), { code: 'ERR_BUSY', message: /another program/ })
  await source.commands.exec(fill(500))
  await target.machine.restore(await copyOf(source.machine))

  t.deepEqual(await target.queries.summary(), await source.queries.summary())
  outside.close()
  await sync(source.machine)
  t.is(countOutside(source.file), 1000)
})

testOnBothLogs(
  'a query sees the last commit while the writer has a large transaction open',
  async (t) => {
    const { commands, queries, machine } = open(t, 'checksummed')
    await commands.exec(fill(10))
    const before = await queries.summary()
    const { disk, metadata } = machine.state
    const scope = { context: { now: 0, random: Math.random }, rules: metadata.rules }

    disk.begin()
    disk.write((db) => (db as SqliteConnection).exec(fill(100_000)), scope)

    t.deepEqual(await queries.summary(), before)
    disk.rollback()
    await commands.exec('DELETE FROM notes WHERE 0')
    t.deepEqual(await queries.summary(), before)
  },
)

testOnBothLogs('a copy keeps its commit through later checkpoints and a vacuum', async (t) => {
  const [source, target] = [open(t, 'encrypted'), open(t, 'encrypted')]
  await source.commands.exec(fill(2000))
  await sync(source.machine)
  const before = await source.queries.summary()
  const chunks = source.machine.snapshot(moment(source.machine))[Symbol.asyncIterator]()
  const first = (await chunks.next()).value as Uint8Array

  await source.commands.exec('DELETE FROM notes WHERE rowid > 5')
  source.machine.privileged('task', () => source.apply(encodeTask({ op: 'vacuum' })))
  await sync(source.machine)

  t.true(readFileSync(source.file).length < 100_000)
  const rest = await Readable.from({ [Symbol.asyncIterator]: () => chunks }).toArray()
  await target.machine.restore(Readable.from([first, ...(rest as Uint8Array[])]))
  t.deepEqual(await target.queries.summary(), before)
})

for (const from of formats) {
  testOnLogsOf(from)(
    `a file of the format ${from} is copied and converted to each other one`,
    async (t, log) => {
      const targets = formats.filter((each) => each !== 'wal' || log === 'statements')
      for (const to of targets.filter((each) => each !== from)) {
        const [source, target] = [open(t, from), open(t, to)]
        await source.commands.exec(`${fill(500)}; DELETE FROM notes WHERE rowid % 3 = 0`)
        const expected = await source.queries.summary()

        await target.machine.restore(await copyOf(source.machine))
        source.host.format = to
        await source.machine.convertFile(to, never)

        for (const { care, queries, file, directory } of [source, target]) {
          t.deepEqual([care.format, await queries.summary()], [to, expected])
          t.is(readFileSync(file).includes(secret), to !== 'encrypted')
          t.false(readdirSync(directory).some((name) => name.includes('incoming')))
        }
        await source.commands.exec(fill(1))
        await source.machine.close()
        t.like(await open(t, to, source).queries.select('SELECT count(*) AS n FROM notes'), {
          n: 335,
        })
      }
    },
  )
}

for (const format of ['checksummed', 'encrypted'] as const) {
  testOnBothLogs(`a flipped bit in a ${format} file is neither served nor copied`, async (t) => {
    const original = open(t, format)
    await original.commands.exec(fill(500))
    await original.machine.close()
    const bytes = readFileSync(original.file)
    // The last page may be the position page, without which the file does not open.
    const offset = bytes.length - 6000
    bytes.writeUInt8(bytes.readUInt8(offset) ^ 4, offset)
    writeFileSync(original.file, bytes)
    const reopen = () => {
      const directory = temporaryDirectory(t)
      cpSync(original.directory, directory, { recursive: true })
      return open(t, format, { directory })
    }
    const [queried, copied, scrubbed] = [reopen(), reopen(), reopen()]

    await t.throwsAsync(queried.queries.select('SELECT max(text) FROM notes'), {
      code: 'ERR_UNAVAILABLE',
    })
    await t.throwsAsync(copyOf(copied.machine), { code: 'ERR_SNAPSHOT_UNAVAILABLE' })
    await t.throwsAsync(scrubbed.care.scrub(1 << 20))

    for (const { machine } of [queried, copied, scrubbed])
      t.regex(machine.state.inspect() ?? '', /state\.db is damaged \(page \d+ does not match/)
  })
}

const onLinux: Declare = (title, run) =>
  testNeeding('Linux', process.platform === 'linux', title, run)

testOn(['pages', 'statements'], onLinux)(
  'no open or temporary file of an encrypted database has a readable row',
  async (t, log) => {
    const readable = new Set<string>()
    let temporaryCount = 0
    const inspect = (): number => {
      for (const descriptor of readdirSync('/proc/self/fd').map((fd) => `/proc/self/fd/${fd}`)) {
        try {
          const name = readlinkSync(descriptor)
          if (!name.includes(directory) && !temporaryName.test(name)) continue
          if (readFileSync(descriptor).includes('hush-hush')) readable.add(name)
          if (name.endsWith('(deleted)')) temporaryCount += 1
        } catch {
          // It was closed meanwhile.
        }
      }
      return 1
    }
    const directory = temporaryDirectory(t)
    const definition = define((file) => {
      const connection = connect(file)
      connection.exec('PRAGMA cache_size = 10')
      connection.function('inspect', { deterministic: false, varargs: true }, inspect)
      return connection
    })
    const { commands, queries, machine } = open(t, 'encrypted', { directory, definition })
    await commands.exec(fill(30_000).replace(secret, 'hush-hush'))

    await commands.exec("UPDATE notes SET text = text || iif(rowid = 29999, inspect(), '')")
    const sorted = 'SELECT text FROM notes ORDER BY text DESC LIMIT -1'
    await queries.select(`SELECT inspect(), text FROM (${sorted})`)
    await sync(machine)
    inspect()

    t.deepEqual([...readable], [])
    t.true(temporaryCount >= (log === 'pages' ? 2 : 3), `${temporaryCount} temporary files`)
  },
)

for (const format of ['wal', 'checksummed'] as const) {
  testOnLogsOf(format)(
    `a ${format} database goes on after an interrupt that an R*Tree keeps in force`,
    async (t) => {
      const { commands, queries, machine } = open(t, format)
      await commands.exec(`CREATE VIRTUAL TABLE places USING rtree(id, x0, x1);
      WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT 300) INSERT INTO places SELECT i, i, i FROM s`)
      machine.defaultTimeoutMs = () => 200

      const endless =
        commands.exec(`CREATE TABLE report (a); INSERT INTO places VALUES (NULL, 1, 2);
      WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s) SELECT count(*) FROM s`)
      await t.throwsAsync(endless, { code: 'ERR_TIMEOUT' })

      machine.defaultTimeoutMs = () => Infinity
      await commands.exec('CREATE TABLE report (b); INSERT INTO places VALUES (NULL, 3, 4)')
      t.deepEqual(await queries.select('SELECT count(*) AS n FROM places'), { n: 301 })
      t.is(machine.state.inspect(), null)
    },
  )
}

testOn(['pages', 'statements'], mountingTest)(
  'a write that a nearly full disk cannot take is not rejected for its row ids',
  async (t) => {
    const disk = SmallDisk.mount(temporaryDirectory(t))!
    const { commands, queries, machine } = open(t, 'checksummed', { directory: disk.directory })
    try {
      await commands.exec(fill(30_000))
      await sync(machine)
      const reserve = path.join(disk.directory, 'reserve')
      writeFileSync(reserve, Buffer.alloc(3_000_000))
      disk.fill()
      rmSync(reserve)

      await t.throwsAsync(commands.exec('UPDATE notes SET text = lower(text) || 1'), {
        code: 'ERR_DISK_FULL',
      })

      disk.free()
      await commands.exec("UPDATE notes SET text = '1'")
      t.deepEqual(await queries.select('SELECT sum(text) AS n FROM notes'), { n: 30_000 })
    } finally {
      await machine.close()
      disk.unmount()
    }
  },
)

testOnBothLogs('an encrypted file needs an old key only until it is re-encrypted', async (t) => {
  const first = open(t, 'encrypted')
  await first.commands.exec(fill(500))
  await first.machine.close()
  first.host.setEpochs(2)
  t.throws(() => open(t, 'encrypted', first), { code: 'ERR_KEY_UNKNOWN_EPOCH', message: /epoch 1/ })

  first.host.setEpochs(1, 2)
  const second = open(t, 'encrypted', first)
  await Promise.all([second.care.reencrypt(), second.commands.exec(fill(500))])
  await second.machine.close()

  first.host.setEpochs(2)
  const third = open(t, 'encrypted', first)
  await third.care.verify(never)
  t.is(third.care.keyEpoch, 2)
})

testOnBothLogs(
  'the pragmas of connect shape a new file, and cannot turn off its rollbacks',
  async (t) => {
    const definition = define((file) => {
      const connection = connect(file)
      connection.exec(`PRAGMA page_size = 8192; PRAGMA auto_vacuum = FULL; PRAGMA cache_size = 7;
      PRAGMA journal_mode = OFF; PRAGMA locking_mode = EXCLUSIVE; PRAGMA mmap_size = 1000000`)
      return connection
    })
    const { commands, queries, machine, care, file } = open(t, 'checksummed', { definition })
    await commands.exec(fill(2000))
    await t.throwsAsync(commands.exec('DELETE FROM notes; SELECT nonsense'))
    t.like(await queries.select('SELECT count(*) AS n FROM notes'), { n: 2000 })

    await commands.exec('DELETE FROM notes')
    await sync(machine)

    await care.verify(never)
    const bytes = readFileSync(file)
    t.deepEqual([care.format, bytes.readUInt16BE(16)], ['checksummed', 8192])
    t.true(bytes.length < 150_000, `${bytes.length} bytes`)
  },
)

for (const [what, open_] of Object.entries<typeof connect>({
  'sets a key of its own': (file) => {
    const connection = connect(file)
    connection.exec("PRAGMA key = 'secret'")
    return connection
  },
  'cannot load extensions': connectWithoutAddon,
})) {
  testOnStatements(`a driver that ${what} keeps a plain file`, async (t) => {
    const { commands, care, file } = open(t, 'checksummed', { definition: define(open_) })

    await commands.exec(fill(3))

    t.deepEqual([care.format, care.wantedFormat, countOutside(file)], ['wal', 'wal', 3])
    t.regex(care.driverProblem ?? '', /its SQLite driver/)
  })
}

testOnStatements(
  'the write-ahead log of a deleted file does not stay beside a new one',
  async (t) => {
    const old = open(t, 'wal')
    await old.commands.exec(fill(5))
    const directory = temporaryDirectory(t)
    cpSync(`${old.file}-wal`, path.join(directory, 'state.db-wal'))

    const { commands, machine, file } = open(t, 'checksummed', { directory })
    await commands.exec(fill(1))
    await sync(machine)

    t.is(countOutside(file), 1)
    t.false(readdirSync(directory).includes('state.db-wal'))
  },
)
