import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { diskTmpdir } from 'clustor/service'
import { readBackup, writeBackup } from '../control/backup-files.js'
import { applyRestore } from '../control/restore.js'
import { recordHead } from '../state/records.js'
import { OneNode } from './support/one-node.js'

test('a backup with a truncated file names it', async (t) => {
  const destination = await mkdtemp(path.join(diskTmpdir(), 'caxton-backup-'))
  t.teardown(() => rm(destination, { recursive: true }))
  const facts = { created: '', version: '', index: 1, digest: '', agents: 0, compressed: true }
  await writeBackup({ ...facts, id: 'b', type: 'full', destination }, Buffer.from('state'))

  for (const name of ['manifest.json', 'state.bin.gz']) {
    const file = path.join(destination, 'b', name)
    const bytes = await readFile(file)
    for (const end of [0, -1]) {
      await writeFile(file, bytes.subarray(0, end))
      const expected = { code: 'ERR_BACKUP_DAMAGED', message: new RegExp(name) }
      await t.throwsAsync(readBackup(destination, 'b'), expected)
    }
    await writeFile(file, bytes)
  }

  t.is(String((await readBackup(destination, 'b')).state), 'state')
})

test('a staged state that is cut off does not reach the log', async (t) => {
  const node = new OneNode()
  await node.open()
  t.teardown(() => node.close())
  const folder = path.join(node.host.directory, 'restore')
  await mkdir(folder)
  await writeFile(path.join(folder, 'state.bin'), recordHead('json', 100))

  await t.throwsAsync(applyRestore(node.host), { code: 'ERR_BACKUP_DAMAGED' })
})
