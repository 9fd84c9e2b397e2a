// Real senders, and the records of shippers, against the bundles of docs/senders.md.
import { existsSync } from 'node:fs'
import { appendFile, mkdir, writeFile } from 'node:fs/promises'
import { setTimeout } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import test from 'ava'
import { TestProcess } from 'clustor/testing'
import type { CeptraClient } from '../../client.js'
import type { AppendAnswer } from '../../cluster/routing.js'
import { Cluster } from '../support/cluster.js'
import { hostOf, range } from '../support/fleet.js'
import { LocalNode } from '../support/local-node.js'
import { blocksIn, readPage } from '../support/pages.js'
import { at, bundleOf } from '../support/rules.js'
import { eventually, run } from '../support/run.js'

const page = readPage('docs/senders.md')
const [logsBundle = ''] = blocksIn(page, 'yaml')
const failure = 'sshd[811]: Failed password for root from 203.0.113.9 port 4242 ssh2'

async function pagesOf(client: CeptraClient): Promise<string[]> {
  const events = (await client.events(1_000)).map(({ event }) => event)
  return events
    .filter(({ status }) => status === 'firing')
    .map((event) => `${event.rule} ${hostOf(event)}`)
}

async function post(
  url: string,
  body: string | Buffer,
  headers = {},
): Promise<AppendAnswer & { status: number; message?: string }> {
  const response = await fetch(url, { method: 'POST', body, headers, redirect: 'manual' })
  return { ...((await response.json()) as AppendAnswer), status: response.status }
}

const syslogNg = '/usr/sbin/syslog-ng'
const ifInstalled = existsSync(syslogNg) ? test : test.skip

ifInstalled(
  'two hosts ship through an outage, and only the real alert fires (needs syslog-ng-mod-http)',
  async (t) => {
    const cluster = await Cluster.create(t, { count: 1 })
    await cluster.startNodes(['n1'], { peers: [] })
    await cluster.client().define(logsBundle.replace('absent: 5m', 'absent: 10s'))
    const log = (host: string, line: string) =>
      appendFile(cluster.path(`${host}/app.log`), `${line}\n`)
    for (const [host, reopen] of [
      ['web-1', 1],
      ['web-2', 3],
    ] as const) {
      const folder = cluster.path(host)
      await mkdir(folder)
      await log(host, 'started')
      const config = (blocksIn(page, 'conf')[0] ?? '')
        .replace('http://127.0.0.1:26020', cluster.url())
        .replace('time-reopen(10)', `time-reopen(${reopen})`)
        .replace('host=$HOST', `host=${host}`)
        .replaceAll(/\/var\/(log|lib\/syslog-ng)/g, folder)
      await writeFile(`${folder}/conf`, config)
      const files = ['-f', 'conf', '-R', 'persist', '-p', 'pid', '-c', 'control']
      const flags = files.map((word) => (word.startsWith('-') ? word : `${folder}/${word}`))
      const shipper = TestProcess.start([syslogNg, '-F', '--no-caps', ...flags])
      t.teardown(() => shipper.kill())
    }
    let lineCount = 2
    const work = async (seconds: number): Promise<void> => {
      for (let step = 0; step < 2 * seconds; step++, lineCount += 2) {
        await Promise.all([log('web-1', 'GET /'), log('web-2', 'GET /'), setTimeout(500)])
      }
    }
    await eventually(() => work(0.5).then(async () => (await cluster.taken()) > 6))

    // Lines whose answer is lost would come again in another batch, and count twice.
    await eventually(async () => (await cluster.taken()) === lineCount)
    await cluster.untilCaughtUp()
    await cluster.kill('n1')
    // The outage is longer than the silence that the rule permits.
    await work(6)
    await log(
      'web-2',
      range(0, 5)
        .map(() => failure)
        .join('\n'),
    )
    await work(6)
    cluster.spawn('n1', { peers: [] })
    const restartedAtMs = Date.now()
    await eventually(async () => {
      await work(0.5)
      const { partitions } = await cluster.client().state()
      return (partitions[0]?.bundles[0]?.watermark ?? 0) > restartedAtMs
    })
    await eventually(async () => (await cluster.taken()) >= lineCount + 5)

    t.deepEqual(await pagesOf(cluster.client()), ['password_guessing web-2'])
    t.is(await cluster.taken(), lineCount + 5)
  },
)

test('a follower takes a large batch of a shipper, once, and a frozen partition makes it retry', async (t) => {
  const cluster = await Cluster.start(t)
  await cluster.whole()
  await cluster.client().define(logsBundle)
  const leader = await cluster.leader()
  const url = `${cluster.url(cluster.names.find((name) => name !== leader))}/append`
  const timestamp = new Date().toISOString()
  const records = range(0, 9_000).map((number) => ({
    file: '/var/log/app.log',
    host: 'web-1',
    message: number < 8_995 ? 'x'.repeat(500) : failure,
    source_type: 'file',
    timestamp,
  }))
  const body = gzipSync(JSON.stringify(records))
  // A batch of this size can cost a busy leader its office. A shipper repeats it then, and a part counts as duplicates.
  const send = () =>
    eventually(async () => {
      const answer = await post(url, body, { 'content-encoding': 'gzip' })
      return answer.status < 500 && answer
    })

  const first = await send()
  t.like(first, { status: 200, refused: [] })
  t.is(first.accepted + first.duplicates.length, 9_000)
  t.like(await send(), { status: 200, accepted: 0, duplicates: { length: 9_000 } })
  await cluster.untilCaughtUp()
  t.is(await cluster.taken(), 9_000)
  t.deepEqual(await pagesOf(cluster.client()), ['password_guessing web-1'])
  await cluster.client(leader).post('/admin/freeze', {})
  t.like(await post(`${cluster.url(leader)}/append`, JSON.stringify(records[0])), { status: 503 })
})

test('each JSON format of Fluent Bit is read, and one bad line spoils no other', async (t) => {
  const { services, client } = await LocalNode.start(t)
  await client.define(logsBundle.replace('payload.message', 'payload.log'))
  const lines = range(0, 5).map((step) => `{"date":170406720${step}.123456,"log":"${failure}"}`)
  const formats = {
    json: `[${lines.join()}]`,
    json_stream: lines.join(''),
    json_lines: lines.join('\n'),
  }

  for (const [format, body] of Object.entries(formats)) {
    const { derived } = await post(`${services.url}/append?source=${format}`, body)
    t.like(derived, [{ time: '2024-01-01T00:00:04.123Z', data: { labels: { host: format } } }])
  }
  t.like(
    await post(`${services.url}/append`, Buffer.from('[{"log":"caf\xe9"},{"log":"ok"}]', 'latin1')),
    {
      accepted: 1,
      refused: [{ offset: 0, message: 'the event is not valid UTF-8' }],
    },
  )
  const bomb = gzipSync(Buffer.alloc(17 * 1024 ** 2, ' '))
  t.like(await post(`${services.url}/append`, bomb, { 'content-encoding': 'gzip' }), {
    status: 413,
  })
  t.like(await post(`${services.url}/append?time_zone=Mars`, '{}'), { status: 400 })
})

const echoBundle = `
bundle: {name: echo}
workflow:
  phases:
    - {name: in, type: source.events}
    - {name: rules, type: classify.cel, options: {rules: [{name: echo, when: "coalesce(payload.n, 0) >= 0", emit: {payload: {k: payload.k, source: headers.source}}}]}}
`

test('HTTP, load and backtest give the same events and the same refusals', async (t) => {
  const records = [
    '{"id":"seconds","time":1704067200,"k":1}',
    '{"id":"stamp","timestamp":"2024-01-01T00:00:01Z","k":2}',
    '{"id":"long","time":1704067202000,"k":7000000000000000001,"n":7000000000000000001}',
    '{"id":4,"time":1704067203000000000,"k":4}',
    '{"@timestamp":"2024-01-01T01:00:04+01:00","source":{"ip":"10.0.0.1"},"host":{"name":"ecs"},"k":5}',
    '{"date":1704067205.5,"time":0.003,"hostname":"nginx","source":"stdout","k":6}',
    '{"id":"stamp","timestamp":"2024-01-01T00:00:06Z","k":7}',
  ].join('\n')
  const expected = [
    '01.000Z {"k":2}',
    '02.000Z {"k":"7000000000000000001"}',
    '03.000Z {"k":4}',
    '04.000Z {"k":5,"source":"ecs"}',
    '05.500Z {"k":6,"source":"nginx"}',
  ]
  const summary = (events: readonly { time: string; data: object }[]): string[] =>
    events.map(({ time, data }) => `${time.slice(17)} ${JSON.stringify(data)}`)
  const [posted, loaded] = [await LocalNode.start(t), await LocalNode.start(t)]
  for (const { client } of [posted, loaded]) await client.define(echoBundle)
  const { dataDir: cwd, url } = loaded.services
  await writeFile(`${cwd}/echo.yaml`, echoBundle)
  await writeFile(`${cwd}/records.ndjson`, records)

  const answer = await post(`${posted.services.url}/append`, records)
  const load = await run(`ceptra load records.ndjson --server ${url}`, { cwd })
  const backtest = await run('ceptra backtest echo.yaml --events records.ndjson --json', { cwd })

  t.deepEqual(summary(answer.derived), expected)
  t.deepEqual(summary((await loaded.client.events(9)).map(({ event }) => event)), expected)
  t.deepEqual(
    summary(JSON.parse(`[${backtest.stdout.trim().replaceAll('\n', ',')}]`) as []),
    expected,
  )
  t.regex(
    answer.refused[0]?.message ?? '',
    /in seconds, but 1970 in milliseconds; pass \?time_unit=s or/,
  )
  t.like(answer.duplicates, [{ offset: 6, divergent: true }])
  for (const { code, stderr } of [load, backtest]) {
    t.is(code, 1)
    t.regex(
      stderr,
      /:1: the time 1704067200 is 2024-01-01 in seconds[^]*:7: another event had its id/,
    )
  }
})

test('a date that is ordinary data does not become the time of an event', async (t) => {
  const { client } = await LocalNode.start(t)
  await client.define(echoBundle)
  const fields = [
    { date: '1980-05-01' },
    { date: 2_000_000_000 },
    { timestamp: 12_345 },
    { timestamp: 'noon' },
  ]
  const sentAtMs = Date.now()

  const { derived } = await client.append(
    fields.map((each, id) => JSON.stringify({ id: `${id}`, ...each })),
  )

  t.deepEqual(
    derived.map(({ time }) => Date.parse(time) >= sentAtMs),
    [true, true, true, true],
  )
})

test('load says when alerts may follow because a sender of the file holds the watermark', async (t) => {
  const { client, services } = await LocalNode.start(t)
  const { dataDir: cwd, url } = services
  await client.define(bundleOf(['name: silent, absent: 1m, by: [host]'], [], '{idle: 1h}'))
  const load = async (...beats: [host: string, second: number][]): Promise<string> => {
    const lines = beats.map(([host, second]) => JSON.stringify(at(second, { source: host, host })))
    await writeFile(`${cwd}/beats.ndjson`, lines.join('\n'))
    return (await run(`ceptra load beats.ndjson --server ${url}`, { cwd })).stderr
  }

  t.notRegex(await load(['a', 0], ['b', 0]), /more alerts may follow/)
  t.regex(await load(['b', 200], ['b', 201]), /bundle echo waits for senders .* more alerts may/)
})

test('status names a sender whose clock is ahead or whose ids repeat, and a preset counts its lines', async (t) => {
  const { services, client } = await LocalNode.start(t)
  await client.define(logsBundle)
  const send = (query: string, date: number) =>
    post(
      `${services.url}/append?${query}`,
      JSON.stringify(range(0, 5).map((ctx) => ({ date, id: 20_249, ctx, message: failure }))),
    )
  const now = Math.floor(Date.now() / 1_000) - 0.5

  t.like(await send('source=db', now), { accepted: 1 })
  const { accepted, derived } = await send('source=fast&format=fluent-bit', now + 3_600)

  t.is(accepted, 5)
  t.like(await client.get(`/v1/why/${derived[0]?.id ?? ''}`), {
    confirmed: true,
    contributionCount: 5,
  })
  const { stdout } = await run(`ceptra status --server ${services.url}`)
  t.regex(stdout, /ids_reused[^]*db sent 4 events with the id of a different event/)
  t.regex(stdout, /events_in_future[^]*fast sent 5 events dated \d+ s ahead/)
  t.regex((await send('format=fluentbit', now)).message ?? '', /format must be one of .*fluent-bit/)
  t.like(
    await post(`${services.url}/v1/logs`, '{}', {
      'content-type': 'application/json',
      'content-encoding': 'zstd',
    }),
    { status: 415 },
  )
  for (const encoding of ['UTF-8', 'ISO-8859-1', 'binary', 'application/json']) {
    const headers = { 'content-type': 'application/json', 'content-encoding': encoding }
    t.like(await post(`${services.url}/v1/logs`, '{}', headers), { status: 200 }, encoding)
  }
})

test('backtest gives the same alerts for a file in any order, with its time in two columns', async (t) => {
  const cluster = await Cluster.create(t, { count: 1 })
  const rows = range(10, 24).map((hour) => `2024-01-01,${hour}:00:00,h${hour % 3}`)
  await writeFile(cluster.path('b.yaml'), bundleOf(['name: silent, absent: 2h, by: [host]']))
  const alertsOf = async (lines: readonly string[]): Promise<string> => {
    await writeFile(cluster.path('e.csv'), ['Date,Time,host', ...lines].join('\n'))
    const { stdout } = await run('ceptra backtest b.yaml --events e.csv --time Date,Time', {
      cwd: cluster.path('.'),
    })
    return stdout
  }

  const sorted = await alertsOf(rows)

  t.regex(sorted, /0 unreadable; 12 alerts/)
  t.is(await alertsOf(rows.toReversed()), sorted)
})
