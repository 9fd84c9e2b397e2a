import { appendFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import {
  AuditLog,
  auditFileIn,
  readAuditLog,
  verifyAuditLog,
} from '../../src/security/audit-log.js'
import type { AuditEntry } from '../../src/security/audit-log.js'
import { SmallDisk } from '../cluster/small-disk.js'
import { mountingTest } from '../support/mounting.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const removal = (node: string): AuditEntry => ({
  caller: 'spiffe://shop/admin/maria',
  role: 'admin',
  call: 'removeNode',
  arguments: { node },
  decision: 'allowed',
  breakGlass: null,
})

/** A log with a line for each node. */
async function logOf(t: ExecutionContext, ...nodes: readonly string[]): Promise<string> {
  const file = auditFileIn(temporaryDirectory(t))
  const { log } = await AuditLog.open(file, 'n1')
  await Promise.all(nodes.map((node) => log.write(removal(node))))
  await log.close()
  return file
}

test('lines are in the order of the calls, and each follows from the one before, also after a restart', async (t) => {
  const file = await logOf(t, 'a', 'b', 'c')
  const { log, records } = await AuditLog.open(file, 'n1')
  await log.write(removal('d'))
  await log.close()

  const all = await readAuditLog(file)

  t.is(records.length, 3)
  t.deepEqual(
    all.map((record) => record.arguments['node']),
    ['a', 'b', 'c', 'd'],
  )
  t.like(await verifyAuditLog(file), { lines: 4, brokenAt: null })
})

test('a line that was changed or removed is found', async (t) => {
  const file = await logOf(t, 'a', 'b', 'c')
  const text = readFileSync(file, 'utf8')

  writeFileSync(file, text.replace('"node":"b"', '"node":"x"'))
  t.like(await verifyAuditLog(file), { brokenAt: 3 })
  writeFileSync(file, text.split('\n').toSpliced(1, 1).join('\n'))
  t.like(await verifyAuditLog(file), { brokenAt: 2 })
})

test('a line that was being written when the process ended goes, and the chain goes on', async (t) => {
  const file = await logOf(t, 'a', 'b')
  appendFileSync(file, '{"previous":"12')

  const { log } = await AuditLog.open(file, 'n1')
  await log.write(removal('c'))
  await log.close()

  t.like(await verifyAuditLog(file), { lines: 3, brokenAt: null })
})

test('lines are kept for 400 days', async (t) => {
  const file = await logOf(t, 'a', 'b')
  const [first = '', second = ''] = readFileSync(file, 'utf8').split('\n')
  const old = first.replace(/"at":"\d+/, '"at":"2001')
  writeFileSync(file, `${old}\n${second}\n`)

  const { log } = await AuditLog.open(file, 'n1')
  await log.close()

  t.is((await readAuditLog(file)).length, 1)
})

test('arguments that are too long leave their length alone', async (t) => {
  const file = await logOf(t, 'x'.repeat(5_000))

  const [record] = await readAuditLog(file)

  t.deepEqual(record?.arguments, { tooLong: '5011 characters' })
})

test('a line that was overwritten stays as evidence when the log is opened again', async (t) => {
  const file = await logOf(t, 'a', 'b')
  writeFileSync(file, readFileSync(file, 'utf8').replace(/.*\n$/, 'overwritten\n'))

  const { log } = await AuditLog.open(file, 'n1')
  await log.close()

  t.like(await verifyAuditLog(file), { lines: 2, brokenAt: 2 })
})

mountingTest('a line that a full disk tore does not spoil the next one', async (t) => {
  const disk = SmallDisk.mount(temporaryDirectory(t)) as SmallDisk
  t.teardown(() => disk.unmount())
  const file = auditFileIn(disk.directory)
  const { log } = await AuditLog.open(file, 'n1')
  await log.write(removal('a'))
  disk.fill()
  await t.throwsAsync(log.write(removal('b'.repeat(4_000))), { code: 'ERR_IO' })

  disk.free()
  await log.write(removal('c'))
  await log.close()

  t.like(await verifyAuditLog(file), { lines: 2, brokenAt: null })
})

test('after the file was renamed, the chain continues in a new one', async (t) => {
  const file = await logOf(t, 'a')
  const { log } = await AuditLog.open(file, 'n1')
  renameSync(file, `${file}.1`)

  await log.write(removal('b'))
  await log.close()

  const old = await verifyAuditLog(`${file}.1`)
  t.is(old.lines, 1)
  t.like(await readAuditLog(file), [{ previous: old.head, arguments: { node: 'b' } }])
})
