import { readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { until } from 'clustor/testing'
import { decrypt } from '../../keys/cipher.js'
import { EncryptedFiles } from '../../sql/encrypted-files.js'
import { patiently } from '../campaign/checks.js'
import { filesWith } from '../campaign/disk.js'
import { Bench } from './harness.js'
import { LocalNode } from '../recovery/local-node.js'
import { hasPostgres } from './postgres-server.js'

const secret = 'Adelheid-Zwiebelmeister'
const migration = `CREATE TABLE visits (name text PRIMARY KEY, n int); CREATE TABLE till (k int PRIMARY KEY, sum int);
  CREATE RULE visits AS ON INSERT TO events WHERE NEW.type = 'Came' DO ALSO
    INSERT INTO visits VALUES (NEW.stream, 1) ON CONFLICT (name) DO UPDATE SET n = visits.n + 1;
  CREATE RULE till AS ON INSERT TO events WHERE NEW.type = 'Paid' DO ALSO
    INSERT INTO till VALUES (1, (NEW.data->>'sum')::int) ON CONFLICT (k) DO UPDATE SET sum = till.sum + excluded.sum`

/** The files of the embedded database that hold the secret once they are decrypted. */
async function embeddedHolders(node: LocalNode): Promise<string[]> {
  const directory = path.join(node.directory, 'projections/tenant_001')
  const data = path.join(directory, 'data')
  const key = decrypt(
    await node.services.tenants.rawKey(1),
    readFileSync(path.join(directory, 'key')),
  )
  const files = EncryptedFiles.at(data, key)
  return readdirSync(data, { recursive: true, encoding: 'utf8' }).filter((name) => {
    if (!statSync(path.join(data, name)).isFile()) return false
    const bytes = Buffer.alloc(files.lstat(name).size)
    const descriptor = files.open(name)
    files.read(descriptor, bytes, 0, bytes.length, 0)
    files.close(descriptor)
    return bytes.includes(secret)
  })
}

for (const backend of ['embedded', 'needs postgresql-15']) {
  const declare = backend === 'embedded' || hasPostgres ? test.serial : test.skip
  declare(
    `an erasure in a large tenant replays no events, and leaves none of their bytes (${backend})`,
    async (t) => {
      const server = backend === 'embedded' ? null : await (await Bench.create(t)).postgres()
      const node = await LocalNode.start(
        t,
        server ? { CRATON_PROJECTIONS_POSTGRES_URL: server.url } : {},
      )
      const { client, services } = node
      const rows = async (sql: string) => (await client.sql(sql)).rows
      const holders = async (): Promise<string[]> => {
        if (server === null) return embeddedHolders(node)
        await server.ask('CHECKPOINT')
        return filesWith(path.join(server.directory, 'base'), [secret])
      }
      const methods: unknown[] = []
      Object.assign(services.logger, {
        info: ({ method }: { method?: string }) => methods.push(method),
      })
      const paid = { subject: secret, type: 'Paid', data: { sum: 5, secret } }
      const visits = Array.from({ length: 5000 }, (_, at) => ({
        subject: at % 10 === 0 ? secret : `guest-${at % 10}`,
        type: 'Came',
      }))
      await client.migrate('001', migration)
      await client.append({ events: [paid, { ...paid, cratonretain: 'sum' }, ...visits] })
      t.deepEqual(await rows('SELECT sum FROM till'), [[10]])
      t.notDeepEqual(await holders(), [])

      // The first erasure leaves statistics, which quote the secret.
      for (const stream of ['guest-1', secret]) {
        const { job } = await client.erase(stream)
        await until(async () => (await client.job(job)).state === 'done', patiently)
        t.like((await client.job(job)).changes?.tables.at(-1), {
          table: 'visits',
          erased: 1,
          changed: 0,
        })
      }

      t.deepEqual(methods.filter(Boolean), ['copy', 'copy'])
      t.deepEqual(await holders(), [])
      await node.stop()
      await node.start()
      t.deepEqual(await rows('SELECT sum FROM till'), [[5]])
      t.deepEqual(await rows('SELECT count(*)::int FROM visits AS OF POSITION 100'), [[8]])
    },
  )
}
