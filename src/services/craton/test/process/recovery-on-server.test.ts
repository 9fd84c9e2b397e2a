import { readdir, rm } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { until } from 'clustor/testing'
import { backendReasons } from '../../server/console/backend-reasons.js'
import { databaseName, prefixOf } from '../../server/postgres/database-names.js'
import { LocalNode } from '../recovery/local-node.js'
import { Bench, wholeFile } from './harness.js'
import { hasPostgres } from './postgres-server.js'

const file = wholeFile()
const server = hasPostgres ? await (await Bench.create(file)).postgres() : null
const settings = { CRATON_PROJECTIONS_POSTGRES_URL: server?.url ?? '' }
const served = hasPostgres ? test.serial : test.skip

test.after.always(file.end)

const ask = async (sql: string, database?: string): Promise<string> =>
  (await server?.ask(sql, database)) ?? ''
const databases = async (): Promise<string[]> => (await server?.cratonDatabases()) ?? []
const rows = async (node: LocalNode, sql: string): Promise<unknown[]> =>
  (await node.client.sql(sql)).rows.flat()

async function openShop(node: LocalNode): Promise<void> {
  await node.client.migrate(
    'shop',
    `CREATE TABLE people (id text PRIMARY KEY); CREATE TABLE orders (id text, customer text REFERENCES people);
     CREATE RULE p AS ON INSERT TO events WHERE NEW.type = 'Added' DO ALSO INSERT INTO people VALUES (NEW.stream);
     CREATE RULE o AS ON INSERT TO events WHERE NEW.type = 'Ordered' DO ALSO INSERT INTO orders VALUES (NEW.stream, NEW.data->>'by')`,
  )
  await node.append('ann', 'bob')
  const events = ['ann', 'bob'].map((by, at) => ({
    subject: `order-${at}`,
    type: 'Ordered',
    data: { by },
  }))
  await node.client.append({ events })
}

served(
  'an erasure after a restore leaves no database of the log behind (needs postgresql)',
  async (t) => {
    const node = await LocalNode.start(t, settings)
    const log = await node.origin()
    await openShop(node)
    const backup = await node.snapshot()
    await node.client.call('POST', '/v1/tenants', { id: 2, name: 'later' })
    await node.client.call('POST', '/v1/tenants/2/sql', { sql: 'SELECT 1' })
    const ofEarlierRelease = { log: `${log}/2`, nodeId: 1 }
    const ofLostNode = { log, nodeId: 3 }
    const ofOtherLog = { log: 'craton/default/0', nodeId: 1 }
    const planted = [ofEarlierRelease, ofLostNode, ofOtherLog].map((owner) =>
      databaseName(prefixOf(owner), 1, ''),
    )
    for (const name of planted) await ask(`CREATE DATABASE ${name} OWNER craton`)
    const before = await databases()

    await node.restore(backup)
    await node.deleteSetAside()
    await node.erase('ann')

    const after = await databases()
    t.deepEqual(
      after.filter((name) => before.includes(name)),
      planted.slice(2),
    )
    const [own = '', ...others] = after.filter((name) => !before.includes(name))
    t.deepEqual([await ask('TABLE people', own), others], ['bob', []])
  },
)

served(
  'a backup without the key of an erased stream stops no table (needs postgresql)',
  async (t) => {
    const node = await LocalNode.start(t, settings)
    await openShop(node)
    const backup = await node.snapshot()
    await node.client.erase('ann')
    await node.forget(backup)
    await node.loseDisk()

    await node.restore(backup)

    t.deepEqual(await rows(node, 'SELECT customer FROM orders'), ['bob'])
    t.deepEqual(await rows(node, 'SELECT stream FROM craton.parked_events'), ['order-0'])
  },
)

served(
  'a failed migration is reported, also after a restart, until it is resolved (needs postgresql)',
  async (t) => {
    const node = await LocalNode.start(t, settings)
    const readiness = async (): Promise<string> => (await fetch(`${node.endpoint}/ready`)).text()
    const sql = 'CREATE TABLE refunds AS SELECT of_a_later_version()'
    await node.services.writer.writeSystem(1, '$schema', 'craton.migration', {
      name: 'refunds',
      sql,
    })

    await t.throwsAsync(node.client.sql('TABLE refunds'), { message: /migration refunds failed/ })
    await node.stop()
    await node.start()

    t.regex(await readiness(), /failed on this node: refunds of tenant 1/)
    t.like(backendReasons(node.services), [{ code: 'migration-failed', subject: '1/refunds' }])
    const corrected = { name: 'refunds', sql: 'CREATE TABLE refunds (id text)' }
    await node.services.writer.writeSystem(1, '$schema', 'craton.migration', corrected)
    await until(async () => !(await readiness()).includes('refunds'))
    t.deepEqual(await rows(node, 'TABLE refunds'), [])
  },
)

served(
  'a job names the databases on a server that the node no longer uses (needs postgresql)',
  async (t) => {
    const node = await LocalNode.start(t, settings)
    await node.append('ann')
    await node.client.sql('SELECT 1')
    await node.stop()
    await rm(path.join(node.directory, 'projections'), { recursive: true })
    node.settings = {}
    await node.start()

    const { job } = await node.client.erase('ann')

    const place = /no longer uses the databases craton_\w+_\* on 127.0.0.1:\d+; drop them/
    await until(async () => place.test((await node.client.job(job)).waits_for.join()))
    const meta = path.join(node.directory, 'meta')
    const [note = ''] = (await readdir(meta)).filter((name) => name.startsWith('postgres-'))
    await rm(path.join(meta, note))
    t.true(await until(async () => (await node.client.job(job)).state === 'done'))
  },
)
