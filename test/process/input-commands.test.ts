/** The five commands that read users' files, each against its server. The forms of files are tested in test/toolkit. */
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { json } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import test from 'ava'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import type { Ended } from '../../src/testing.js'
import { TestProcess, freePortRange } from '../../src/testing.js'
import { DevCluster } from '../cluster/command.js'
import { packageRoot } from '../house/project.js'

const cwd = await mkdtemp(path.join(diskTmpdir(), 'clustor-input-'))
const port = await freePortRange(20)
const address = (offset: number): string => `127.0.0.1:${port + offset}`

/** Stands in for caxton's API, whose agents do not show what they were sent. */
const messages: unknown[] = []
const caxtonApi = createServer((request, response) => {
  json(request).then(
    (body) => {
      messages.push((body as { content: unknown }).content)
      response.end('{}')
    },
    () => response.destroy(),
  )
}).listen(0, '127.0.0.1')
await once(caxtonApi, 'listening')

const env = {
  ...process.env,
  TZ: 'Europe/Berlin',
  CEPTRA_CONTROL_PLANE_URL: `http://${address(0)}`,
  CRATON_SERVER: address(14),
  CRATON_SERVER_CLUSTER_ADDRESS: address(15),
  CRATON_SERVER_HTTP_ADDRESS: address(16),
  CRATON_TELEMETRY_METRICS_ADDRESS: address(17),
  CAXTON_SERVER: `http://127.0.0.1:${(caxtonApi.address() as AddressInfo).port}`,
}

function start(line: string): TestProcess {
  const [name = '', ...words] = line.split(' ')
  const program = name === 'clustor' ? 'dist/src/cli/main.js' : `node_modules/.bin/${name}`
  const endpoints = name === 'clustor' ? cluster.endpoints : []
  const command = [process.execPath, path.join(packageRoot, program), ...words, ...endpoints]
  return TestProcess.start(command, { cwd, env })
}

const run = (line: string, input: string | Buffer = ''): Promise<Ended> => start(line).finish(input)
const write = (name: string, content: string | Buffer): Promise<void> =>
  writeFile(path.join(cwd, name), content)
const ndjson = (...records: object[]): string =>
  records.map((record) => `${JSON.stringify(record)}\n`).join('')

/** The stream, the time and the data of craton's events of a type. */
async function eventsOf(type: string): Promise<{ subject: string; time: string; data: unknown }[]> {
  const { stdout } = await run('craton-admin read --limit 1000')
  const events = stdout
    .trim()
    .split('\n')
    .map(
      (line) => JSON.parse(line) as { type: string; subject: string; time: string; data: unknown },
    )
  return events.filter((event) => event.type === type)
}

const bundle = `bundle: { name: spending, def_version: 1 }
workflow:
  name: spending
  phases:
    - name: in
      type: source.events
      options: { labels: { user: payload.user }, samples: { amount: payload.amount } }
    - name: minute
      type: aggregate.promql
      options: { queries: { total: { expression: 'sum by (user) (sum_over_time(amount[1m]))' } } }
    - name: judge
      type: classify.cel
      options:
        bindings: { w: phase.minute.metrics }
        rules:
          - name: large
            when: w["total"].value > 100
            emit: { payload: { user: labels.user, city: '"Köln"' } }
`
const backtest = 'ceptra backtest spending.yaml --events'

let cluster: DevCluster
const servers: TestProcess[] = []

test.before(async () => {
  const ceptra = start(`ceptra dev --nodes 1 --port ${port} --data-dir ceptra`)
  const craton = start(`craton-server --bind ${address(14)} --data-dir craton`)
  servers.push(ceptra, craton)
  cluster = await DevCluster.start(['--nodes', '1'])
  await write('spending.yaml', bundle)
  await ceptra.printed(/ceptra load/)
  await run('ceptra define spending.yaml')
  await run('craton-admin cluster wait-healthy --timeout 60')
})

test.after.always(async () => {
  caxtonApi.close()
  for (const { child } of servers) child.kill()
  await Promise.all([cluster.interrupt(), ...servers.map((server) => server.finish())])
  await rm(cwd, { recursive: true, force: true })
})

test('all five read gzipped UTF-16 with semicolons, decimal commas and CR line ends', async (t) => {
  const rows = [
    'id;time;user;amount',
    '1;2024-03-05 10:00:00;Müller;100,50',
    '2;2024-03-06;Möller;2',
  ]
  await write('a.csv.gz', gzipSync(Buffer.from(`\ufeff${rows.join('\r')}\r`, 'utf16le')))
  const alert = /^2024-03-05 10:00:00 +firing +large +user=Müller city=Köln .*\n.*; 1 alert\n$/

  await run('clustor load a.csv.gz')
  await run('craton-admin load a.csv.gz --type A --stream user')
  await run('caxton send agent --file a.csv.gz')

  t.is((await run('clustor scan a.csv.gz/ --values')).stdout, `${rows.join('\n')}\n`)
  t.like(await eventsOf('A'), [
    { subject: 'Müller', time: '2024-03-05T10:00:00.000Z', data: { amount: 100.5 } },
    { subject: 'Möller', time: '2024-03-06T00:00:00.000Z' },
  ])
  t.regex((await run('ceptra load a.csv.gz')).stdout, alert)
  t.regex((await run(`${backtest} a.csv.gz`)).stdout, alert)
  t.deepEqual(messages.splice(0), [`${rows.join('\r')}\r`])
})

test('all five refuse Windows-1252 in the same words, and read it with --encoding', async (t) => {
  const events = ['Müller', 'Möller'].map((user) => ({
    id: user,
    time: '2024-04-01',
    user,
    amount: 60,
  }))
  await write('b.ndjson', Buffer.from(ndjson(...events), 'latin1'))

  for (const command of [
    'clustor load',
    'craton-admin load --type B --stream user',
    'ceptra load',
    backtest,
    'caxton send agent --file',
  ]) {
    const refused = await run(`${command} b.ndjson`)
    const read = await run(`${command} b.ndjson --encoding windows-1252`)

    t.regex(refused.stderr, /b\.ndjson:1: not valid UTF-8; .* --encoding windows-1252/, command)
    t.deepEqual([refused.code, read.code, read.stderr], [1, 0, ''], command)
    t.notRegex(read.stdout, /firing/)
  }

  t.like(await eventsOf('B'), [{ subject: 'Müller' }, { subject: 'Möller' }])
  t.deepEqual(messages.splice(0), [ndjson(...events)])
})

test('all five stop at a broken line or go on, as --on-error says, and exit with 1', async (t) => {
  const event = (id: string): object => ({ id, time: '2024-05-01', user: id, amount: 101 })
  const input = `${ndjson(event('c1'))}{"id":\n${ndjson(event('c3'))}`
  const outputs = {
    'clustor load - --format ndjson': [/^1 lines/, /^2 lines/],
    'craton-admin load - --type C --stream user': [
      /^$/,
      /^1 events, 1 were there already, 1 skipped/,
    ],
    'ceptra load -': [/^.*user=c1.*\n$/, /1 accepted, 1 duplicate, 1 rejected/],
    [`${backtest} -`]: [/^(?![^]*c3)/, /1 unreadable; 2 alerts/],
    'caxton send agent - --format ndjson': [/^$/, /^2 lines in 1 message/],
  }

  for (const [command, expected] of Object.entries(outputs)) {
    for (const [order, what] of ['stop', 'continue'].entries()) {
      const { code, stdout, stderr } = await run(`${command} --on-error ${what}`, input)

      t.is(code, 1, command)
      t.regex(stderr, /-:2: not JSON/, command)
      t.regex(stdout, expected[order] ?? /(?!)/, command)
    }
  }

  t.is(messages.splice(0)[0], JSON.stringify(event('c1')))
})

test('long numbers stay apart in streams, labels and messages', async (t) => {
  const lines = [1, 2].map(
    (last) => `{"id":"d${last}","time":1717200000000,"user":123456789012345678${last},"amount":60}`,
  )
  await write('d.json', `[\n${lines.join(',\n')}\n]`)

  await run('craton-admin load d.json --type D --stream user')
  await run('caxton send agent --file d.json')

  t.like(await eventsOf('D'), [
    { subject: '1234567890123456781' },
    { subject: '1234567890123456782' },
  ])
  t.like(messages.splice(0), [[{ user: '1234567890123456781' }, { user: '1234567890123456782' }]])
  t.regex((await run(`${backtest} d.json`)).stdout, /0 unreadable; 0 alerts/)
})

test('ceptra knows events that were appended as the file has them', async (t) => {
  const lines =
    '{"id": "e1", "time": "2024-07-01 10:00:00", "x": 1.0}\n{"id":"e2","trace":1234567890123456781}\n'
  const headers = { 'content-type': 'application/x-ndjson', 'content-encoding': 'gzip' }
  const append = (body: Buffer): Promise<Response> =>
    fetch(`http://${address(0)}/append`, { method: 'POST', headers, body })

  t.like(await (await append(gzipSync(lines))).json(), { accepted: 2 })
  t.is((await append(gzipSync(' '.repeat(2 ** 25)))).status, 413)
  t.is((await append(Buffer.from(lines))).status, 400)
  const { stdout, stderr } = await run('ceptra load -', lines)

  t.regex(stdout, /^0 accepted, 2 duplicates, 0 rejected/)
  t.regex(stderr, /field "user" is missing in 2 of 2 records/)
})

test('ceptra takes a numeric id, none, and an object in source, once each', async (t) => {
  const event = { time: '2024-08-01', amount: 1, user: 'f' }
  await write(
    'f.ndjson',
    ndjson({ id: 77, ...event }, event, event, { ...event, source: { db: 'x' } }),
  )

  t.regex((await run('ceptra load f.ndjson')).stdout, /^4 accepted, 0 duplicates, 0 rejected/)
  t.regex((await run('ceptra load f.ndjson')).stdout, /^0 accepted, 4 duplicates, 0 rejected/)
})

test('a backtest names the time field, the unit, and the fields that its rules lack', async (t) => {
  const input = ndjson(
    ...[0, 1].map((hour) => ({
      id: hour,
      created_at: 1704067200 + hour * 3600,
      User: 'g',
      amount: hour === 0 ? 101 : '1',
    })),
  )

  const unnamed = await run(`${backtest} -`, input)
  const unitless = await run(`${backtest} - --time created_at`, input)
  const { stdout, stderr } = await run(`${backtest} - --time created_at --time-unit s`, input)

  t.like(unnamed, { code: 1, stdout: '' })
  t.regex(unnamed.stderr, /-:1: field "time" is missing; pass --time created_at/)
  t.regex(unitless.stderr, /-:1: .*--time-unit s/)
  t.regex(stdout, /^2024-01-01 00:00:00 +firing/)
  t.regex(
    stderr,
    /"user" is missing in 2 of 2 records .* has "User"\n.*"amount" is not a number in 1 of 2/,
  )
})

test('a backtest decodes data_base64', async (t) => {
  const event = { specversion: '1.0', id: 'k', source: 's', time: '2024-01-01T00:00:00Z' }
  const data = {
    datacontenttype: 'application/json',
    data_base64: btoa('{"user":"k","amount":101}'),
  }

  t.regex((await run(`${backtest} -`, ndjson({ ...event, ...data }))).stdout, /firing.*user=k/)
})

test('a bundle in Windows-1252 is refused with its line', async (t) => {
  await write('ansi.yaml', Buffer.from(bundle, 'latin1'))

  t.regex((await run('ceptra check ansi.yaml')).stderr, /ansi\.yaml:18: not valid UTF-8/)
})

test('craton writes no event to a stream that is named after a missing field', async (t) => {
  const load = 'craton-admin load - --type H --on-error continue --stream'

  const misspelt = await run(`${load} user`, ndjson({ User: 'h0' }))
  const partial = await run(
    `${load} user`,
    ndjson({}, { user: 'h1' }, { user: '$h' }, { user: 'h2' }),
  )
  const fixed = await run(`${load} orders`, ndjson({}))
  await run(`${load}-name user`, ndjson({ user: 'h3' }))

  t.regex(misspelt.stderr, /-:1: field "user" .* has "User"/)
  t.regex(partial.stderr, /-:1: field "user" .* is missing\n.*-:3: the event names a stream/)
  t.regex(fixed.stderr, /missing in 1 of 1 record .*--stream-name/)
  t.deepEqual(
    (await eventsOf('H')).map(({ subject }) => subject),
    ['h1', 'h2', 'orders', 'user'],
  )
})

test('craton refuses a record whose id belongs to a different event, and takes it with --no-id', async (t) => {
  const input = ndjson({ id: 'j', state: 'open' }, { id: 'j', state: 'paid' })
  const load = 'craton-admin load - --type J --stream-name j'

  const { code, stderr } = await run(load, input)
  await run(`${load} --from-line 2 --no-id`, input)

  t.is(code, 1)
  t.regex(stderr, /-:2: a different event at position \d+ has the id "j"; .*--no-id/)
  t.like(await eventsOf('J'), [{ data: { state: 'open' } }, { data: { state: 'paid' } }])
})

test('craton refuses a repeated key, and keeps the nanoseconds of a time', async (t) => {
  const input = `{"id":"k1","a":{"b":1,"b":2}}
{"id":"k2","time":"2024-03-05T11:00:00.123456789+01:00","a":0.10000000000000001}`
  const load = 'craton-admin load - --type K --stream-name k --on-error continue'

  t.regex((await run(load, input)).stderr, /-:1: the key "b" occurs twice/)
  t.is((await run(load, input)).stdout, '0 events, 1 were there already, 1 skipped\n')
  t.like(await eventsOf('K'), [{ time: '2024-03-05T10:00:00.123456789Z', data: { a: 0.1 } }])
})

test('craton resumes at the line that it names, in the given date order and zone', async (t) => {
  const input = ndjson({ time: '2024-03-01' }, { time: '05.03.2024 10:00' })
  const load = 'craton-admin load - --type I --stream-name i'

  const { stderr } = await run(load, input)
  await run(`${load} --from-line 2 --date-order dmy --time-zone Asia/Tokyo`, input)

  t.regex(stderr, /continue with --from-line 2[^]*-:2: .*--date-order/)
  t.deepEqual(
    (await eventsOf('I')).map(({ time }) => time),
    ['2024-03-01T00:00:00.000Z', '2024-03-05T01:00:00.000Z'],
  )
})

test('caxton unpacks standard input, and sends the lines of a pipe that pauses', async (t) => {
  await run('caxton send agent - --lines 2', gzipSync('a\n\nb\r\n'))
  t.deepEqual(messages.splice(0), ['a\n', 'b'])

  const sender = start('caxton send agent -')
  sender.child.stdin?.write('c\n')
  await once(caxtonApi, 'request')
  await sender.finish('d\n')

  t.deepEqual(messages.splice(0), ['c', 'd'])
})
