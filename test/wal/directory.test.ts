import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { DurableLog } from '../../src/log.js'
import { collect } from '../support/collect.js'
import { runFixture } from '../support/run-fixture.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test('a log stays in its directories when the working directory changes', async (t) => {
  const program = new URL('fixtures/change-directory.js', import.meta.url)

  const { stdout } = await runFixture(program, [temporaryDirectory(t)])

  t.deepEqual(JSON.parse(stdout), { indexes: [1, 2, 3, 4], strays: [], verdict: null })
})

const sizes = { segmentBytes: 64 * 1024, ledgerBytesMax: 64 * 1024 }
const lost = { code: 'ERR_DIRECTORY_LOST' }
/** Windows refuses to remove or move the files of an open log. */
const posixTest = process.platform === 'win32' ? test.skip : test

posixTest('a log with a relative path goes on when the working directory is renamed', async (t) => {
  const program = new URL('fixtures/rename-working-directory.js', import.meta.url)

  const { stdout } = await runFixture(program, [temporaryDirectory(t)])

  t.deepEqual(JSON.parse(stdout), { indexes: [1, 2, 3, 4], strays: [], lastIndex: 4 })
})

posixTest('a log stays in its directory when a symbolic link in its path changes', async (t) => {
  const temporary = temporaryDirectory(t)
  const path = (name: string): string => join(temporary, name)
  for (const name of ['first', 'second']) mkdirSync(path(name))
  symlinkSync('first', path('current'))
  const { log } = await DurableLog.open({ directory: path('current/log'), ...sizes })
  t.teardown(() => log.close())

  rmSync(path('current'))
  await log.append(Buffer.alloc(40_000))
  symlinkSync('second', path('current'))
  for (let count = 0; count < 3; count++) await log.append(Buffer.alloc(40_000))

  t.is((await collect(log.read())).length, 4)
  t.deepEqual(readdirSync(path('second')), [])
})

posixTest('a path with .. after a symbolic link names what the system takes it for', async (t) => {
  const temporary = temporaryDirectory(t)
  mkdirSync(join(temporary, 'releases/1'), { recursive: true })
  symlinkSync('releases/1', join(temporary, 'current'))
  const [directory, walDirectory] = [`${temporary}/current/../log`, `${temporary}/current/../wal`]

  const { log } = await DurableLog.open({ directory, walDirectory, ...sizes })
  await log.close()

  t.true(existsSync(join(temporary, 'releases/wal/durability.log')))
  t.deepEqual(readdirSync(temporary).sort(), ['current', 'releases'])
})

const ledgerOf = (directory: string): string => join(directory, 'wal', 'durability.log')
const identityOf = (directory: string): string => join(directory, 'identity.json')

/** Puts another file in the place of one, as an editor or rsync does. */
function replace(file: string, content: string | Buffer = readFileSync(file)): void {
  writeFileSync(`${file}.new`, content)
  renameSync(`${file}.new`, file)
}

const losses: Record<string, (directory: string) => void> = {
  'its ledger is removed': (directory) => rmSync(ledgerOf(directory)),
  'a copy takes the place of its ledger': (directory) => replace(ledgerOf(directory)),
  'its identity.json is removed': (directory) => rmSync(identityOf(directory)),
  "another log's identity.json takes the place of its own": (directory) => {
    const text = readFileSync(identityOf(directory), 'utf8')
    replace(identityOf(directory), text.replace(/"incarnation": "\d+"/, '"incarnation": "1"'))
  },
  'its directory is removed': (directory) => rmSync(directory, { recursive: true }),
  'its newest segment is removed': (directory) =>
    rmSync(join(directory, 'wal', 'segment-0000000001.log')),
  'a copy takes the place of its segments': (directory) => {
    renameSync(join(directory, 'wal'), join(directory, 'old'))
    cpSync(join(directory, 'old'), join(directory, 'wal'), { recursive: true })
  },
}

for (const [name, lose] of Object.entries(losses)) {
  posixTest(`a log acknowledges nothing after ${name}`, async (t) => {
    const directory = join(temporaryDirectory(t), 'log')
    const { log } = await DurableLog.open({ directory, ...sizes, ledger: 'inline' })
    t.teardown(() => log.close())
    await log.append(Buffer.from('kept'))

    lose(directory)

    await t.throwsAsync(log.append(Buffer.from('refused')), lost)
    await t.throwsAsync(log.saveHardState({ term: 1 }), lost)
    t.like(log.stats().poisoned, lost)
  })
}

const otherWrites: Record<string, (log: DurableLog) => Promise<unknown>> = {
  'a reset': (log) => log.reset({ startIndex: 9 }),
  'its first value': (log) => log.write({ values: { a: Buffer.from('a') } }),
  'a prefix truncation': (log) => log.truncatePrefix({ before: 3 }),
}

for (const [name, write] of Object.entries(otherWrites)) {
  posixTest(`a log without identity.json does not acknowledge ${name}`, async (t) => {
    const directory = temporaryDirectory(t)
    const { log } = await DurableLog.open({ directory, ...sizes })
    t.teardown(() => log.close())
    for (let count = 0; count < 3; count++) await log.append(Buffer.alloc(40_000))

    rmSync(identityOf(directory))

    await t.throwsAsync(write(log), { ...lost, message: /identity\.json was removed/ })
  })
}

posixTest(
  'a log goes on after it has replaced its own files, and guards the new ones',
  async (t) => {
    const directory = temporaryDirectory(t)
    const { log } = await DurableLog.open({ directory, ...sizes })
    t.teardown(() => log.close())

    const { ino } = statSync(ledgerOf(directory))
    while (statSync(ledgerOf(directory)).ino === ino) await log.append(Buffer.from('entry'))
    await log.write({ values: { a: Buffer.from('a') } })
    await log.reset({ startIndex: 10_000 })
    replace(identityOf(directory))
    t.deepEqual(await log.append(Buffer.from('kept')), { index: 10_000 })

    rmSync(ledgerOf(directory))
    await t.throwsAsync(log.append(Buffer.from('refused')), { ...lost, message: /durability\.log/ })
  },
)

posixTest(
  'a log whose segments are on another volume notices the loss of its own directory',
  async (t) => {
    const [directory, walDirectory] = [join(temporaryDirectory(t), 'log'), temporaryDirectory(t)]
    const { log } = await DurableLog.open({ directory, walDirectory, ...sizes })
    t.teardown(() => log.close())
    await log.append(Buffer.from('kept'))

    rmSync(directory, { recursive: true })

    await t.throwsAsync(log.append(Buffer.from('refused')), lost)
  },
)

posixTest(
  'a log goes on without its lock file, until another one opens its directory',
  async (t) => {
    const [directory, walDirectory] = [join(temporaryDirectory(t), 'log'), temporaryDirectory(t)]
    const { log } = await DurableLog.open({ directory, walDirectory, ...sizes })
    t.teardown(() => log.close())

    rmSync(join(directory, 'LOCK'))
    for (let count = 0; count < 3; count++) await log.append(Buffer.alloc(40_000))
    t.is((await collect(log.read())).length, 3)

    writeFileSync(join(directory, 'LOCK'), '')
    await t.throwsAsync(log.append(Buffer.from('refused')), lost)
  },
)

posixTest('a log neither reads nor changes the log that has replaced it', async (t) => {
  const directory = join(temporaryDirectory(t), 'log')
  const { log: old } = await DurableLog.open({ directory, ...sizes })
  t.teardown(() => old.close())
  for (let count = 0; count < 3; count++) await old.append(Buffer.alloc(40_000))
  renameSync(directory, `${directory}.moved`)
  const { log: fresh } = await DurableLog.open({ directory, ...sizes })
  await fresh.append(Buffer.from('new'))
  await fresh.close()
  const names = readdirSync(join(directory, 'wal'))

  await t.throwsAsync(collect(old.read()), lost)
  await t.throwsAsync(old.scrub(), lost)
  await t.throwsAsync(old.truncatePrefix({ before: 3 }), lost)
  await t.throwsAsync(old.append(Buffer.alloc(40_000)), lost)
  await old.close()

  t.deepEqual(readdirSync(join(directory, 'wal')), names)
  const { log, recovery } = await DurableLog.open({ directory, ...sizes })
  await log.close()
  t.like(recovery, { outcome: 'clean', lastIndex: 1 })
})
