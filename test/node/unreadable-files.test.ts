/** Recovery must not take a file that it cannot look at for a missing one. A link to itself gives such an error on any disk. */
import { mkdirSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import type { PartitionHost } from '../../src/node/partitions/partition-host.js'
import { offlineRollbackHandlers } from '../../src/node/recovery/accept-rollback.js'
import { copyMachineFiles } from '../../src/node/recovery/complete-replica.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const test = (title: string, body: (t: ExecutionContext) => Promise<void>): void =>
  testNeeding('symbolic links', process.platform !== 'win32', title, body, ava)

function dataDirWithUnreadable(t: ExecutionContext, name: string): string {
  const dataDir = temporaryDirectory(t)
  const file = join(dataDir, 'shop', name)
  mkdirSync(dirname(file))
  symlinkSync(file, file)
  return dataDir
}

test('a node that cannot look at its log does not say that a rollback loses no write', async (t) => {
  const host = { supervisor: { getAwake: () => ({ spec: { created: 1 } }) } }
  const dataDir = dataDirWithUnreadable(t, 'identity.json')
  const handlers = offlineRollbackHandlers(host as unknown as PartitionHost, dataDir)
  const check = handlers['check-rollback'] as (request: object) => Promise<unknown>

  await t.throwsAsync(check({ partition: 'shop', created: 1, epoch: 1, abandons: [] }), {
    code: 'ELOOP',
  })
})

test('a replica is not copied without the files of its machine', async (t) => {
  const dataDir = dataDirWithUnreadable(t, 'machine')

  await t.throwsAsync(copyMachineFiles(join(dataDir, 'shop'), join(dataDir, 'copy')), {
    code: 'ELOOP',
  })
})
