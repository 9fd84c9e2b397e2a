import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { parseEntries, toLines } from '../../backup/entries.js'
import { parseManifest } from '../../backup/manifest.js'
import { restore } from '../../backup/restore.js'
import { dayOf, keys } from '../../core/state.js'
import { readIdentity, writeIdentity } from '../../store/identity.js'
import { filesWith } from '../campaign/disk.js'
import { LocalNode } from './local-node.js'

const dayMs = 86_400_000
const eventOf = (id: string) => ({ id, subject: id, type: 'Added' })
const formatOf = (backup: string): number =>
  parseManifest(readFileSync(path.join(backup, 'BACKUP.json'), 'utf8'), '').format

/** The size of each version of a file. */
function filesIn(folder: string): Map<string, number> {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  const files = names
    .map((name) => statSync(path.join(folder, name)))
    .filter((file) => file.isFile())
  return new Map(files.map(({ ino, mtimeMs, size }) => [`${ino} ${mtimeMs}`, size]))
}

test('a round ships only what is new, and a restore has the keys, ids and cursors of all rounds', async (t) => {
  const node = await LocalNode.start(t)
  const { client } = node
  const events = Array.from({ length: 1000 }, (_, at) => eventOf(`old-${at}`))
  await client.append({ events, cursor: { name: 'idle', from: -1, to: 5 } })
  const backup = await node.ship()

  for (const [round, id] of ['running', 'stopped', 'again'].entries()) {
    const before = filesIn(backup)
    await client.append({ cursor: { name: 'busy', from: round - 1, to: round } })
    await client.append({ events: [eventOf(id)] })
    await client.call('POST', '/v1/log/seal')
    if (id === 'stopped') await node.stop()
    await node.ship()
    if (id === 'stopped') await node.start()

    const written = [...filesIn(backup)].filter(([version]) => !before.has(version))
    t.true(written.reduce((sum, [, bytes]) => sum + bytes, 0) < 4096)
  }

  const all = await client.read({ limit: 2000 })
  await node.loseDisk()
  await node.restore(backup)
  t.deepEqual(await client.read({ limit: all.length }), all)
  t.deepEqual([await client.cursor('idle'), await client.cursor('busy')], [5, 2])
  for (const id of ['old-7', 'running', 'stopped', 'again'])
    t.like(await client.append({ events: [eventOf(id)] }), { duplicate: true })
  await t.throwsAsync(node.ship(), { code: 'already_exists' })
})

test('an erased key leaves every increment, by the next round or by forget', async (t) => {
  const node = await LocalNode.start(t)
  const backups = ['a', 'b'].map((name) => path.join(node.folder, name))
  for (const stream of ['bob', 'ann', 'ann', 'cy']) {
    await node.append(stream)
    for (const name of ['a', 'b']) await node.ship(name)
  }
  const { replica, tenants } = node.services
  const key =
    replica.log.state.get(keys.streamKeys(1, (await tenants.keys(1)).streamId('ann'))) ?? ''
  const holders = (): string[] => backups.flatMap((backup) => filesWith(backup, [key]))
  t.is(holders().length, 4)

  await node.erase('ann')
  await node.ship('a')
  t.is(await node.forget(path.join(node.folder, 'b')), 1)

  t.deepEqual(holders(), [])
  for (const backup of backups) {
    await node.restore(backup)
    t.deepEqual((await node.subjects()).sort(), ['$erasures', '$recovery', 'bob', 'cy'])
  }
})

test('a destination keeps its earlier format until the gate opens, and is continued then', async (t) => {
  const node = await LocalNode.start(t)
  await node.client.append({ events: [eventOf('old')] })
  await node.client.call('POST', '/v1/log/seal')
  await node.stop()
  const identity = readIdentity(node.directory)
  if (identity !== null) await writeIdentity(node.directory, { ...identity, gates: [] })
  t.is(formatOf(await node.ship()), 1)
  await node.start()
  await node.append('new')

  const backup = await node.ship()

  t.is(formatOf(backup), 2)
  await node.restore(backup)
  t.deepEqual(await node.subjects(), ['old', 'new', '$recovery'])
  t.like(await node.client.append({ events: [eventOf('old')] }), { duplicate: true })
})

test('expired ids leave the destination, and a restore names any other file that is missing or cut off', async (t) => {
  const node = await LocalNode.start(t)
  const time = new Date(Date.now() + 3 * dayMs).toISOString()
  await node.append('early')
  await node.ship()
  await node.services.writer.writeSystem(1, '$clock', 'Set', {}, { time })
  await node.append('late')
  const source = await node.ship()
  const attempt = () => restore({ source, dataDirectory: path.join(node.folder, 'new') })

  t.deepEqual(
    readdirSync(path.join(source, 'ids')).map((name) => Number.parseInt(name)),
    [dayOf(time)],
  )
  for (const folder of ['ids', 'keys', 'increments', 'log']) {
    const [name = ''] = readdirSync(path.join(source, folder)).sort()
    const file = path.join(source, folder, name)
    const bytes = readFileSync(file)
    rmSync(file)
    await t.throwsAsync(attempt, { code: 'log_damaged', message: new RegExp(name) })
    for (const end of [0, -9]) {
      writeFileSync(file, bytes.subarray(0, end))
      await t.throwsAsync(attempt, { code: 'log_damaged' }, `${folder} ${end}`)
    }
    writeFileSync(file, bytes)
  }
  await t.notThrowsAsync(attempt)
})

test('entries are parsed as they arrive, wherever the chunks are cut', async (t) => {
  const entry = ['cursor/1/größe\n€', '7'] as const
  function* endless(): Generator<Buffer> {
    for (;;) for (const byte of Buffer.from(toLines([entry]))) yield Buffer.of(byte)
  }

  const found = []
  for await (const batch of parseEntries(endless())) if (found.push(...batch) === 2) break

  t.deepEqual(found, [entry, entry])
})

test('a node knows the age of its last backup, and reports one that is overdue or has stopped', async (t) => {
  const node = await LocalNode.start(t)
  const after = (ms: number): string =>
    node.services.backups
      .reasons(Date.now() + ms)
      .map(({ sentence }) => sentence)
      .join()
  await node.append('cart')
  t.is(after(dayMs), '')
  t.regex(after(3 * dayMs), /No backup is known/)

  await node.snapshot()
  t.regex(after(3 * dayMs), /last backup was made 3 days ago, up to position 0/)
  await node.client.call('POST', '/v1/backup/reports', {
    kind: 'stream',
    position: 0,
    interval_ms: 60_000,
  })
  await node.stop()
  await node.start()

  t.regex(
    await node.services.metrics.registry.metrics(),
    /^craton_backup_age_seconds\{kind="snapshot"\} \d/m,
  )
  t.regex(after(dayMs), /continuous backup has stopped/)
  await node.ship()
  t.is(after(dayMs), '')
})

test('stream ships again what its destination has lost', async (t) => {
  const node = await LocalNode.start(t)
  const lost = ['log', 'increments', 'ids', 'keys', 'keys.ndjson', 'BACKUP.json']
  const backupOf = (name: string): string => path.join(node.folder, `without-${name}`)
  for (const id of ['a', 'b', 'c']) {
    await node.client.append({ events: [eventOf(id)] })
    await node.ship('whole')
  }
  const all = await node.client.read()

  for (const name of lost) {
    cpSync(path.join(node.folder, 'whole'), backupOf(name), { recursive: true })
    const place = path.join(backupOf(name), name)
    rmSync(name.includes('.') ? place : path.join(place, readdirSync(place).sort()[0] ?? ''))
    await node.ship(`without-${name}`)
    const repaired = filesIn(backupOf(name))
    await node.ship(`without-${name}`)
    t.deepEqual(filesIn(backupOf(name)), repaired, name)
    t.deepEqual(readdirSync(path.join(backupOf(name), 'keys')), [], name)
  }

  for (const name of lost) {
    await node.loseDisk()
    await node.restore(backupOf(name))
    t.deepEqual(await node.client.read({ limit: all.length }), all, name)
    t.like(await node.client.append({ events: [eventOf('a')] }), { duplicate: true }, name)
  }
})

test('stream ships again what is cut off at its destination, or fails', async (t) => {
  const node = await LocalNode.start(t)
  for (const id of ['a', 'b']) {
    await node.client.append({ events: [eventOf(id)] })
    await node.ship('whole')
  }
  const [whole = '', source = '', dataDirectory = ''] = ['whole', 'cut', 'new'].map((name) =>
    path.join(node.folder, name),
  )
  const cut = (name: string, lengthOf: (bytes: Buffer) => number): void => {
    rmSync(source, { recursive: true, force: true })
    cpSync(whole, source, { recursive: true })
    const bytes = readFileSync(path.join(whole, name))
    writeFileSync(path.join(source, name), bytes.subarray(0, lengthOf(bytes)))
  }
  const oldest = ['log', 'increments', 'ids', 'keys'].map((folder) =>
    path.join(folder, readdirSync(path.join(whole, folder)).sort()[0] ?? ''),
  )
  const lengths = [() => 0, () => -9, (bytes: Buffer) => bytes.lastIndexOf('\n', -2) + 1]

  for (const name of [...oldest, 'keys.ndjson']) {
    for (const lengthOf of lengths) {
      cut(name, lengthOf)
      await node.ship('cut')
      t.like(await restore({ source, dataDirectory }), { manifest: { position: 1 } }, name)
      rmSync(dataDirectory, { recursive: true })
    }
  }
  cut('BACKUP.json', () => -9)
  await t.throwsAsync(node.ship('cut'), { code: 'log_damaged', message: /BACKUP.json.*delete/ })
})
