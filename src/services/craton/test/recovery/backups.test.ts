import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { until } from 'clustor/testing'
import { createArchive, keysFileOf } from '../../backup/archive.js'
import { restore } from '../../backup/restore.js'
import { journalKey } from '../../core/state.js'
import { LocalNode } from './local-node.js'

const bill = (node: LocalNode, from: number, to: number): Promise<unknown> =>
  node.client.append({
    events: [{ subject: 'invoices', type: 'Billed' }],
    cursor: { name: 'billing', from, to },
  })

test('a snapshot of an earlier position splits no append, and has the cursors of that position', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('order')
  await node.client.append({ cursor: { name: 'audit', from: -1, to: 0 } })
  const credit = await node.append('debit', 'credit')
  await bill(node, -1, 0)
  await node.client.append({ cursor: { name: 'audit', from: 0, to: 2 } })
  await node.client.append({ cursor: { name: 'audit', from: 2, to: 3 } })
  const backups = [await node.snapshot('inside', credit - 1), await node.snapshot('after', credit)]

  const states = []
  for (const backup of backups) {
    await node.restore(backup)
    const cursors = [await node.client.cursor('audit'), await node.client.cursor('billing')]
    states.push({ subjects: await node.subjects(), cursors })
  }

  t.deepEqual(states, [
    { subjects: ['order', '$recovery'], cursors: [0, -1] },
    { subjects: ['order', 'debit', 'credit', '$recovery'], cursors: [0, -1] },
  ])
})

test('a stream has the cursors of its last complete segment, and says that a stopped node has more', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('order', 'order')
  await bill(node, -1, 0)
  await node.client.call('POST', '/v1/log/seal')
  await bill(node, 0, 1)
  await node.stop()

  await t.throwsAsync(node.ship(), { code: 'unavailable', message: /ends at position 2,/ })
  await node.restore(path.join(node.folder, 'shipped'))

  t.deepEqual(await node.subjects(), ['order', 'order', 'invoices', '$recovery'])
  t.is(await node.client.cursor('billing'), 0)
})

test('without a journal a snapshot still splits no append, and says that it lacks the cursors', async (t) => {
  const node = await LocalNode.start(t)
  const { log } = node.services.replica
  await node.append('order')
  await until(() => Date.now() > Date.parse(log.lastTime))
  await node.append('debit', 'credit')
  await log.flush()
  log.state.remove(journalKey)
  // The log flushes its state only after a new entry.
  await log.state.flush()
  const output = path.join(node.folder, 'backup.tar.gz')

  const [earlier, newest] = [
    await createArchive(node.directory, output, 1),
    await createArchive(node.directory, output, undefined),
  ]

  t.deepEqual([earlier.position, earlier.cursors], [0, undefined])
  t.deepEqual([newest.position, newest.cursors], [2, {}])
})

test('a restore refuses keys that are older than its events', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('ann')
  const older = keysFileOf(await node.snapshot('older'))
  await node.ship()
  await node.append('bob')
  const options = { source: await node.snapshot(), dataDirectory: path.join(node.folder, 'new') }

  await t.throwsAsync(restore({ ...options, keysFile: older }), {
    message: /keys lack .* position 1/,
  })
  await t.notThrowsAsync(
    restore({ ...options, keysFile: path.join(await node.ship(), 'keys.ndjson') }),
  )
})

test('a restore refuses keys that are cut off after any line', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('ann', 'bob')
  await node.erase('bob')
  const options = { source: await node.snapshot(), dataDirectory: path.join(node.folder, 'new') }
  const lines = readFileSync(keysFileOf(options.source), 'utf8').split(/(?<=\n)/)

  for (const count of lines.keys()) {
    writeFileSync(keysFileOf(options.source), lines.slice(0, count).join(''))
    await t.throwsAsync(restore(options), { message: /keys/ }, `${count} lines`)
  }
})

test('a snapshot names the folder that is missing', async (t) => {
  const node = await LocalNode.start(t)

  await t.throwsAsync(node.snapshot('absent/backup'), {
    code: 'not_found',
    message: /^there is no folder \S+\/absent;/,
  })
})
