import { join } from 'node:path'
import test from 'ava'

import { pruneBackup, verifyBackup } from '../../src/snapshot.js'
import { openArchive } from '../../src/snapshot/backup/archive.js'
import { clustor } from '../cluster/command.js'
import { countRows, rowCount, StartedNodes, writeRows } from '../cluster/started-nodes.js'
import { BackupShop } from '../snapshot/backup-shop.js'
import { testNeeding } from '../support/needs.js'
import type { Declare } from '../support/needs.js'
import { s3ServerMissing, startS3Server } from '../support/s3-server.js'
import type { S3Server } from '../support/s3-server.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const names = ['n1', 'n2', 'n3'] as const
const withServer: Declare = (title, run) => {
  testNeeding('SeaweedFS', s3ServerMissing === null, title, run)
}
let server: S3Server
const placeOf = (prefix: string): string =>
  `s3://${server.bucket}/${prefix}?endpoint=${server.endpoint}`

if (s3ServerMissing === null) {
  test.before(async () => {
    server = await startS3Server()
    Object.assign(process.env, server.environment)
  })
  test.after.always(() => server.stop())
}

withServer(
  'an encrypted backup in S3 outlives its leader, and is restored to a moment',
  async (t) => {
    const place = placeOf('shop')
    const keys = join(temporaryDirectory(t), 'keys.json')
    await clustor(['keys', 'create', keys])
    const nodes = await StartedNodes.create(t, [`--keys-file=${keys}`])
    await Promise.all(names.map((name) => nodes.start(name, names, [`--backup-to=${place}`])))
    const succeed = async (...words: string[]): Promise<void> => {
      const { code, stderr } = await nodes.command(words, names)
      t.is(code, 0, stderr)
    }
    await nodes.writeEverywhere(names)
    await succeed('snapshot', 'create')
    await succeed('backup', 'create')
    await nodes.kill(await nodes.leader())
    await nodes.ask(names, (client) => writeRows(client, 'later'))
    await succeed('backup', 'create')
    const moment = new Date().toISOString()
    await nodes.ask(names, (client) => writeRows(client, 'regretted'))
    await succeed('backup', 'create')
    await nodes.killAll()

    t.is((await clustor(['backup', 'verify', place, `--keys=${keys}`])).code, 0)
    const to = [`--to=${nodes.dataDir('n4')}`, '--cluster=grown', `--at=${moment}`]
    const restored = await clustor(['backup', 'restore', place, `--keys=${keys}`, ...to])

    t.is(restored.code, 0, restored.stderr)
    await nodes.start('n4', ['n4'])
    t.is(await nodes.ask(['n4'], countRows), 2 * rowCount)
  },
)

withServer('a backup in S3 is pruned beside its leader, which repairs a lost object', async (t) => {
  const backupTo = placeOf('pruned')
  const shop = new BackupShop(t)
  const { orders } = await shop.start({ backupTo })
  for (let round = 0; round < 3; round++) {
    await shop.write(orders)
    await shop.snapshot(orders)
  }
  const archive = await openArchive(backupTo)

  await pruneBackup(backupTo, { keepSnapshots: 1 })
  const chunks = (await archive.list('')).filter((key) => key.includes('/chunk-'))
  await archive.remove(chunks.at(-1) ?? '')
  const lastIndex = await shop.write(orders)

  t.like(await verifyBackup(backupTo), [{ snapshots: 1, lastIndex, damage: null }])
  t.is(await shop.restoredKeys({ from: backupTo }), 20)
})

withServer('a wrong secret and a missing bucket are told by name', async (t) => {
  const environment = { AWS_SECRET_ACCESS_KEY: 'wrong' }
  const refused = await clustor(['backup', 'list', placeOf('shop')], { environment })
  t.regex(refused.stderr, /SignatureDoesNotMatch.*ERR_BACKUP_UNAVAILABLE/)

  const missing = await openArchive(`s3://missing?endpoint=${server.endpoint}`)
  await t.throwsAsync(() => missing.list(''), { message: /NoSuchBucket/ })
})

withServer('a listing goes on behind its first page', async (t) => {
  const archive = await openArchive(placeOf('many'))
  const keys = Array.from({ length: 1_010 }, (_, at) => `log/${10_000 + at}`)

  for (const key of keys) await archive.put(key, Buffer.of(1))

  t.deepEqual(await archive.list('log/'), keys)
})

withServer('a call to a server that hangs ends with its signal', async (t) => {
  const archive = await openArchive(placeOf('hung'))
  server.signal('SIGSTOP')
  t.teardown(() => {
    server.signal('SIGCONT')
  })

  await t.throwsAsync(() => archive.put('a', Buffer.of(1), AbortSignal.timeout(200)), {
    any: true,
    name: 'TimeoutError',
  })
})
