// Reads docs/walkthrough.md, or the guide that CRATON_GUIDE names, and does what it shows.
import { spawnSync } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'
import { TestProcess, until } from 'clustor/testing'
import { nodeIds } from './cluster.js'
import { Bench, installed, wholeFile } from './harness.js'
import { Site } from './site.js'

const missing = ['weed', 'prometheus', 'psql', 'iostat'].filter(
  (program) => spawnSync('which', [program]).status !== 0,
)

function test(title: string, run: (t: ExecutionContext) => Promise<void> | void): void {
  if (missing.length === 0) ava(title, run)
  else ava.skip(`${title} (needs ${missing.join(', ')})`, run)
}

const guide = await readFile(
  process.env['CRATON_GUIDE'] ?? path.join(installed, 'docs/walkthrough.md'),
  'utf8',
)
const blocks = (language: string): string[] =>
  [...guide.matchAll(new RegExp(`\`\`\`${language}\n([^]*?)\`\`\``, 'g'))].map(
    ([, block = '']) => block,
  )
const file = wholeFile()
const site = new Site(file, await Bench.create(file))
ava.after.always(file.end)
const waitHealthy = (id: number): Promise<string> =>
  site.shell(id, 'craton-admin cluster wait-healthy --timeout 90')

/** What each command must print, by how it begins. */
const printed = Object.entries({
  'craton-server --help': /Usage: craton-server \[OPTIONS\][^]*--cluster-peers <PEERS>/,
  'craton-backup stream': /^shipped positions 0 to 1300\d /,
  'craton-backup snapshot': /positions 0 to 1[0-2]\d{3},[^]*splits no append/,
  'craton-restore': /damaged-\d+: the log that was there/,
  'craton-admin verify': /^OK: 1[0-3]\d{3} records/,
  'craton-admin log verify': /^OK: 1300\d records/,
  'craton-admin cluster status': /Cluster production .* Quorum 2 of 3 +Health HEALTHY/,
  'craton-admin cluster ping': /(:7001 +ok[^]*){3}/,
  'craton-admin migrate': /applied at position/,
  'craton-admin schema show': /records\n +id +text +primary key\n +note +text/,
  'craton-admin projection rebuild': /^records made again: 3 rows/,
  'craton-admin projection status': /records +live +(\d+) +\1 +0 +3 /,
  'craton-admin node status': /^node_id: 1\nstate: (leader|follower)/,
  'craton-admin diagnostics': /status\.json.*metrics\.txt/,
})

test('the commands work in their order, with the whole configuration', async (t) => {
  // The limit begins anew with each assertion.
  t.timeout(300_000)
  await site.build(blocks('toml')[0] ?? '')
  const commands = blocks('bash').flatMap(commandsOf)
  for (const { id, command } of commands) {
    const output = await perform(id, command)
    const [, pattern = /^/] = printed.find(([start]) => command.startsWith(start)) ?? []
    t.regex(output, pattern, command)
  }
  for (const [start] of printed)
    t.true(
      commands.some(({ command }) => command.startsWith(start)),
      start,
    )
  const logs = await Promise.all(
    nodeIds.map((id) => site.shell(id, 'cd /var/lib/craton/log && sha256sum *.segment')),
  )
  t.is(new Set(logs).size, 1, logs.join('\n'))
  t.log(`${commands.length} commands`)
})

test('the data directory has the files that are shown, and no master key', async (t) => {
  await site.shell(
    1,
    'cd /var/lib/craton && ls log/{00000000,current}.segment projections/tenant_123 meta/state.json wal && ! ls meta/master.key',
  )
  t.deepEqual([...site.keyIds], [/kms_key_id = "(.*)"/.exec(guide)?.[1]])
})

test('every field of every JSON that is shown is there, with its type', async (t) => {
  const probes = [...guide.matchAll(/path: (\/\w+),?\s+port: (\d+)/g)].map(
    ([, route = '', port = '']) => `curl http://node2:${port}${route}`,
  )
  const commands = [
    ...probes,
    'craton-admin status --json',
    'grep -m1 "Became leader" /var/journal',
  ]
  const answers = await Promise.all(
    commands.map(async (command) => fieldsOf(JSON.parse(await site.shell(1, command)))),
  )
  t.is(blocks('json').length, answers.length)
  for (const shown of blocks('json')) {
    t.true(
      answers.some((answer) =>
        fieldsOf(JSON.parse(shown)).every((field) => answer.includes(field)),
      ),
      shown,
    )
  }
})

test('Prometheus scrapes all nodes with the job that is shown, and they name one leader', async (t) => {
  const job = blocks('yaml').find((block) => block.includes('scrape_configs')) ?? ''
  await writeFile(site.on(1, '/tmp/job.yml'), `global: { scrape_interval: 2s }\n${site.on(1, job)}`)
  const flags =
    '--config.file=/tmp/job.yml --storage.tsdb.path=/tmp/series --web.listen-address=localhost:9099'
  const prometheus = TestProcess.start(['prometheus', ...site.on(1, flags).split(' ')])
  t.teardown(() => prometheus.kill('SIGKILL'))
  const query = `curl localhost:9099/api/v1/query --data-urlencode 'query=count_values("id", craton_consensus_leader{job="craton"} > 0)'`
  await t.notThrowsAsync(until(async () => (await site.shell(1, query)).includes(',"3"]')))
})

test('a certificate says what its owner may do, and who has none gets probes only', async (t) => {
  await site.issue(1, 'observer/eve', '/tmp/eve')
  const nobody = 'craton-admin -t shop -s https://localhost:7000 --tls-ca /tmp/eve/ca.pem'
  const eve = `${nobody} --tls-cert /tmp/eve/cert.pem --tls-key /tmp/eve/key.pem`
  const psql =
    'psql -Atc "SELECT count(*) FROM records" "host=localhost dbname=shop sslmode=verify-full sslrootcert=/tmp/eve/ca.pem'

  t.regex(await site.shell(1, `${eve} read`), /craton\.migration/)
  t.is(await site.shell(1, `${psql} sslcert=/tmp/eve/cert.pem sslkey=/tmp/eve/key.pem"`), '3\n')
  t.regex(
    await site.shell(
      1,
      'cd /tmp/eve && curl -fsS --cacert ca.pem --cert cert.pem --key key.pem https://localhost:9090/metrics',
    ),
    /method="certificate",result="success"\} [1-9]/,
  )
  await t.throwsAsync(site.shell(1, `${eve} append a Added`), { message: /forbidden/ })
  await t.throwsAsync(site.shell(1, `${nobody} read`), {
    message: /certificate required|hang up|ECONNRESET/,
  })
  await t.throwsAsync(site.shell(1, `${psql}"`), { message: /psql: error/ })
  await t.throwsAsync(
    site.shell(1, 'psql -w -c "SELECT 1" "host=localhost dbname=shop sslmode=disable"'),
    { message: /password/ },
  )
  await t.throwsAsync(site.shell(1, 'curl localhost:5432/status'), { message: /404/ })
})

test('a write is a span with two children in the trace of its caller, through any node', async (t) => {
  const post = `curl --unix-socket /var/lib/craton/admin.sock http://127.0.0.1/v1/tenants/shop`
  const event = '-H ce-specversion:1.0 -H ce-type:Added -H ce-subject:a -d 1'
  interface Export {
    resourceSpans: { scopeSpans: { spans: Record<string, string>[] }[] }[]
  }
  const spansOf = (id: number): Record<string, string>[] =>
    site.traces
      .flatMap((body) => (JSON.parse(body) as Export).resourceSpans)
      .flatMap(({ scopeSpans }) => scopeSpans.flatMap(({ spans }) => spans))
      .filter(({ traceId }) => traceId === String(id).repeat(32))
  const parent = (id: number): string =>
    `-H traceparent:00-${String(id).repeat(32)}-${'a'.repeat(16)}-01`
  for (const id of nodeIds) await site.shell(id, `${post}/events ${event} ${parent(id)}`)
  await site.shell(1, `${post}/sql -d '{"sql":"SELECT 1"}' ${parent(4)}`)
  await until(() => [...nodeIds, 4].flatMap(spansOf).length === 10)

  t.like(spansOf(4), [{ name: 'craton.query' }])
  for (const spans of nodeIds.map(spansOf)) {
    const parentSpanId = spans[2]?.['spanId']
    t.like(spans, [
      { name: 'craton.consensus.prepare', parentSpanId },
      { name: 'craton.consensus.commit', parentSpanId },
      { name: 'craton.write', parentSpanId: 'a'.repeat(16) },
    ])
  }
})

/** The commands of a block, each with the machine that it or a comment before it names. */
function commandsOf(block: string): { id: number; command: string }[] {
  let id = 1
  return block
    .replace(/\\\n\s*|Usage:[^]*/g, '')
    .split('\n')
    .flatMap((command) => {
      id = Number(/(?:# On node|--node-id) (\d)/.exec(command)?.[1] ?? id)
      // Packages are installed by `npm run test:release -- debian`, which needs the whole machine.
      return /^($|#|sudo dpkg)/.test(command) ? [] : [{ id, command }]
    })
}

let isRestoring = false

/** Runs a command, and does what the text around it asks of the operator. */
async function perform(id: number, command: string): Promise<string> {
  if (/^(sudo systemctl|craton-server (?!.*--(help|validate)))/.test(command)) {
    await manage(id, command)
    return ''
  }
  if (command.startsWith('craton-restore')) {
    await site.stop(id)
    await site.shell(
      id,
      'printf ! | dd of=/var/lib/craton/log/00000000.segment bs=1 seek=999 conv=notrunc',
    )
    isRestoring = true
  }
  const output = await site.shell(id, command)
  if (isRestoring && command.startsWith('craton-admin verify')) {
    isRestoring = false
    await manage(id, 'sudo systemctl start craton')
  }
  return output
}

async function manage(id: number, command: string): Promise<void> {
  if (command.includes(' stop ')) return site.stop(id)
  const isUnit = command.startsWith('sudo')
  await site.start(id, isUnit ? undefined : command)
  if (isUnit || id === 3) await waitHealthy(id)
  else if (!command.includes('--cluster-peers')) await fill()
}

/** What the examples speak of: a position 12345, and a tenant 123 with a table `records`. */
async function fill(): Promise<void> {
  const table =
    'CREATE TABLE records (id text PRIMARY KEY); CREATE RULE records AS ON INSERT TO events DO ALSO INSERT INTO records VALUES (NEW.id)'
  await writeFile(site.on(1, '/migrations/000.sql'), `\ufeff${table}\r\n`)
  await writeFile(
    site.on(1, '/migrations/001_add_column.sql'),
    'ALTER TABLE records ADD COLUMN note text',
  )
  await site.shell(
    1,
    `seq -f '{"id":%g}' 13000 | craton-admin load - --type Counted --stream numbers`,
  )
  await site.shell(1, 'craton-admin tenant create --id 123 --name shop')
  await site.shell(1, 'craton-admin migrate --tenant 123 --migration-file /migrations/000.sql')
}

const fieldsOf = (value: unknown): string[] =>
  typeof value === 'object' && value !== null
    ? Object.entries(value).flatMap(([name, inner]) =>
        fieldsOf(inner).map((field) => `${name}.${field}`),
      )
    : [typeof value]
