import { existsSync, readdirSync, readFileSync, renameSync, statSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { readMountOptions } from '../../src/config/mounts.js'
import { claimMountPath } from '../../src/database/mount/placeholder.js'
import { LocalDatabases } from '../../src/node/databases/local-databases.js'
import { MountSite } from '../../src/node/databases/mount-site.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

function place(t: ExecutionContext) {
  const directory = temporaryDirectory(t)
  const file = claimMountPath(path.join(directory, 'app.db'), 'shop')
  const owner = { cluster: 'app', clusterId: 'a', node: 'n1', dataDir: directory }
  const open = async (changes = {}, partition = 'shop') => {
    const settings = readMountOptions({})
    const site = new MountSite({ partition, path: file, settings, isEmpty: () => true })
    await site.open({ ...owner, isRestored: false, ...changes })
    return site
  }
  return { directory, open }
}

const codesOf = (site: MountSite): string[] => site.notes('n1').map(({ code }) => code)

test('the record follows a moved directory and a restore, but not another cluster or database', async (t) => {
  const { open } = place(t)
  await open()

  t.deepEqual(codesOf(await open({ dataDir: '/moved' })), [])
  t.regex((await open({ clusterId: 'b' })).notes('n1')[0]!.sentence, /had its data in \/moved/)
  t.deepEqual(codesOf(await open({ clusterId: 'b' })), ['mount-data-elsewhere'])
  t.regex((await open({}, 'renamed')).notes('n1')[0]!.help!, /name the mount shop again/)
  t.deepEqual(codesOf(await open({ clusterId: 'c', isRestored: true })), [])
  t.deepEqual(codesOf(await open({ clusterId: 'c' })), [])
})

test('a new record has no extension, and one of 0.7.0 keeps its name', async (t) => {
  const { directory, open } = place(t)
  const earlier = path.join(directory, 'app.db-clustor.json')

  await open()
  t.deepEqual(readdirSync(directory).sort(), ['app.db', 'app.db-clustor'])

  renameSync(path.join(directory, 'app.db-clustor'), earlier)
  await open({ dataDir: '/moved' })
  t.deepEqual(readdirSync(directory).sort(), ['app.db', 'app.db-clustor.json'])
  t.regex(readFileSync(earlier, 'utf8'), /\/moved/)
  t.true((await open({ clusterId: 'b' })).notes('n1')[0]!.help!.includes(earlier))
})

testNeeding(
  '/proc as another volume',
  existsSync('/proc/self'),
  'another volume is noted at the first start',
  async (t) => {
    const { directory, open } = place(t)
    t.not(statSync(directory).dev, statSync('/proc').dev)

    t.deepEqual(codesOf(await open({ dataDir: '/proc' })), ['mount-other-volume'])
    t.deepEqual(codesOf(await open({ dataDir: '/proc' })), [])
  },
)

test('a mount counts as unused only after its application has had time', async (t) => {
  const site = await place(t).open()
  t.deepEqual(codesOf(site), [])

  site.offeredMs = performance.now() - 31_000
  t.deepEqual(codesOf(site), ['mount-unused'])
  site.isUsed = true
  t.deepEqual(codesOf(site), [])
})

test('of many local databases, the first ten are named', (t) => {
  const local = new LocalDatabases()

  for (let user = 0; user < 5_000; user++) local.add(`/users/${user % 2_500}.db`, [])

  const subjects = local.notes('n1').map(({ subject }) => subject)
  t.deepEqual(subjects.slice(8), ['/users/8.db', '/users/9.db', 'n1'])
})

test('an option of a mount with the wrong type is refused', (t) => {
  for (const options of [
    { refuseNewCluster: 'yes' },
    { localDatabases: 'a.db' },
    { localDatabases: [''] },
  ])
    t.throws(() => readMountOptions(options), { code: 'ERR_INVALID_ARGUMENT', message: /must be/ })
})
