import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import type { NewEvent, ReadOptions } from '../../index.js'
import { Bench, startServer, wholeFile } from './harness.js'
import { RandomEvents } from './random-events.js'

const file = wholeFile()
const bench = await Bench.create(file)
const { client, endpoint } = await startServer(file, bench, path.join(bench.directory, 'c'), {
  CRATON_STORAGE_SEGMENT_SIZE: '1MB',
})
const url = `${endpoint}/v1/tenants/1/events`

test.after.always(file.end)

test('a repeated id is a duplicate only when all that the client sent is the same', async (t) => {
  const event = { id: '1', subject: 'order-1', type: 'Placed', data: { a: 1, b: 2 }, trace: 'x' }
  const { position } = await client.append({ events: [event], expect: { 'order-1': 0 } })

  const retry = { events: [{ ...event, data: { b: 2, a: 1 } }], expect: { 'order-1': 0 } }
  t.like(await client.append(retry), { position, duplicate: true, versions: { 'order-1': 1 } })
  const changes: Partial<NewEvent>[] = [
    { subject: 'customer-1' },
    { type: 'Paid' },
    { data: { a: 1, b: 3 } },
    { data: undefined },
    { time: '2020-01-01T00:00:00Z' },
    { trace: undefined },
    { more: null },
  ]
  for (const change of changes) {
    const message = new RegExp(`position ${position}, but differs in ${Object.keys(change).join()}`)
    const append = client.append({ events: [{ ...event, ...change }] })
    await t.throwsAsync(append, { code: 'id_conflict', message })
  }
  const untimed = { id: 'timed', subject: 'timed', type: 'T' }
  await client.append({ events: [{ ...untimed, time: '2020-01-01T00:00:00Z' }] })
  await t.throwsAsync(client.append({ events: [untimed] }), { message: /differs in time/ })
  const cursor = { name: 'billing', from: -1, to: 0 }
  await t.throwsAsync(client.append({ events: [event], cursor }), { code: 'id_conflict' })
  t.is((await client.read({ stream: 'order-1' })).length, 1)
  t.deepEqual(await client.read({ stream: 'customer-1' }), [])

  const other = { events: [{ ...event, source: '/other' }], cursor }
  t.is((await client.append(other)).duplicate, undefined)
  t.true((await client.append(other)).duplicate)
  await client.erase('order-1')
  const reused = client.append({ events: [{ ...event, subject: 'order-2' }] })
  await t.throwsAsync(reused, { code: 'id_conflict' })
})

test('concurrent attempts of one append store it once', async (t) => {
  const events = [1, 2].map((n) => ({ id: `race-${n}`, subject: 'race', type: 'T', data: n }))

  const answers = await Promise.all(Array.from({ length: 8 }, () => client.append({ events })))

  t.is(answers.filter(({ duplicate }) => duplicate !== true).length, 1)
  t.is((await client.read({ stream: 'race' })).length, 2)
})

test('load stores every record, or says which one it did not', async (t) => {
  const load = async (type: string, text: string | Buffer, ...flags: string[]) => {
    const name = path.join(bench.directory, type)
    await writeFile(name, text)
    const words = ['-s', endpoint, 'load', name, '--type', type, '--stream', 'k', ...flags]
    const { code, stderr } = await bench.run('craton-admin', words, { TZ: 'Asia/Tokyo' })
    return { report: `${code} ${stderr}`, events: await client.read({ type }) }
  }
  const rows = (kind: string): string =>
    ['r1', 'r2', 'r3'].map((id) => JSON.stringify({ id, k: `${kind}-${id}` })).join('\n')

  t.is((await load('users', rows('user'))).events.length, 3)
  t.regex(
    (await load('orders', rows('order'))).report,
    /^1 .*orders:1: a different event.*--no-id/s,
  )
  for (const _ of ['first', 'repeated'])
    t.is((await load('orders', rows('order'), '--source', 'orders')).events.length, 3)
  const changes = '{"id":"r9","k":"r9","state":"open"}\n{"id":"r9","k":"r9","state":"paid"}'
  t.regex((await load('changes', changes)).report, /^1 .*changes:2: a different event/s)
  t.regex((await load('latin', Buffer.from('{"k":"Möller"}', 'latin1'))).report, /^1 .*UTF-8/s)
  t.regex((await load('missing', '{"k":"a"}\n{"K":"b"}')).report, /^1 .*missing:2: /s)
  const times = await load(
    'times',
    '{"k":"t","time":"2026-01-01T00:00:00.123456Z"}\n{"k":"t","time":"lap 3"}',
  )
  t.regex(times.report, /times:2: .*lap 3/)
  t.is(times.events[0]?.time, '2026-01-01T00:00:00.123456Z')
})

test('wait-healthy takes seconds or a duration, and refuses anything else', async (t) => {
  const wait = (timeout: string) =>
    bench.run('craton-admin', ['-s', endpoint, 'cluster', 'wait-healthy', '--timeout', timeout])

  t.like(await wait('60s'), { code: 0 })
  t.like(await wait('0'), { code: 0 })
  t.regex((await wait('soon')).stderr, /--timeout is "soon"/)
})

test('pages by type, prefix, version and direction hold exactly the matching events', async (t) => {
  // Large events end pages early, and spread over several segments.
  for (let batch = 0; batch < 6; batch += 1) {
    const events = Array.from({ length: 10 }, (_, n) => ({
      subject: ['page-a', 'page-b', 'pages'][n % 3] ?? '',
      type: n % 2 === 0 ? 'Even' : 'Odd',
      data: 'x'.repeat(n * 9000),
    }))
    await client.append({ events })
  }
  const all = await client.read({ limit: 10_000 })
  const [after = 0, before = 0] = [all.at(-50), all.at(-5)].map((event) => Number(event?.position))
  const filters: ReadOptions[] = [
    {},
    { type: 'Odd' },
    { streamPrefix: 'page-' },
    { streamPrefix: 'page-', type: 'Even', after, before },
    { stream: 'page-a', after, before },
    { stream: 'page-b', type: 'Odd', fromVersion: 7 },
    { type: 'None' },
  ]

  for (const filter of filters) {
    const expected = all
      .filter(({ subject }) => subject === (filter.stream ?? subject))
      .filter(({ subject }) => subject.startsWith(filter.streamPrefix ?? ''))
      .filter(({ type }) => type === (filter.type ?? type))
      .filter(({ version }) => version >= (filter.fromVersion ?? 0))
      .map(({ position }) => Number(position))
      .filter((at) => at > (filter.after ?? -1) && at < (filter.before ?? Infinity))
    t.deepEqual(await readPages(filter), expected, JSON.stringify(filter))
    const backward = await readPages({ ...filter, direction: 'backward' })
    t.deepEqual(backward, expected.toReversed(), JSON.stringify(filter))
  }
  const last = await client.readPage({ stream: 'page-b', direction: 'backward', limit: 1 })
  t.like(last, { version: 18, events: [{ version: 18 }] })
  for await (const event of client.follow({ type: 'Odd', streamPrefix: 'pages' })) {
    t.like(event, { subject: 'pages', version: 2 })
    break
  }
  for (const query of ['direction=up', 'from_version=2', 'stream=a&stream_prefix=a', 'before=x'])
    t.is((await fetch(`${url}?${query}`)).status, 400, query)
  await t.throwsAsync(client.follow({ direction: 'backward' }).next(), { code: 'invalid_request' })
})

async function readPages(options: ReadOptions): Promise<number[]> {
  const { events, next } = await client.readPage({ ...options, limit: 13 })
  const positions = events.map(({ position }) => Number(position))
  if (events.length < 13) return positions
  const bound = options.direction === 'backward' ? 'before' : 'after'
  return [...positions, ...(await readPages({ ...options, [bound]: Number(next) }))]
}

test('whatever is acknowledged reads back equal over HTTP and SQL', async (t) => {
  const seed = Number(process.env['SEED'] ?? 1)
  const random = new RandomEvents(seed)
  const statuses = new Set<number>()
  const acknowledged: { readonly text: string; readonly position: string }[] = []
  for (let count = 0; count < 200; count += 1) {
    const text = random.event()
    const response = await fetch(url, { method: 'POST', body: `{"events":[${text}]}` })
    const { position } = (await response.json()) as { position: string }
    statuses.add(response.status)
    if (response.ok) acknowledged.push({ text, position })
  }

  t.deepEqual([...statuses].sort(), [200, 400, 409], `SEED=${seed}`)
  const after = Number(acknowledged[0]?.position) - 1
  const read = await (await fetch(`${url}?after=${after}&limit=1000`)).text()
  // PostgreSQL compares the texts, since it keeps every digit of a number.
  const { rows } = await client.sql(
    `SELECT text, coalesce(
       sent = read - 'position' - 'version' - array(SELECT unnest('{specversion,source,time,id}'::text[]) EXCEPT SELECT jsonb_object_keys(sent))
       AND stream = sent->>'subject' AND type = sent->>'type' AND id = read->>'id' AND time = (read->>'time')::timestamptz
       AND coalesce(data, 'null') = coalesce(sent->'data', 'null') AND source = read->>'source'
       AND coalesce(attributes, '{}') || jsonb_strip_nulls(jsonb_build_object('data_base64', encode(binary_data, 'base64')))
         = sent - '{subject,type,id,time,source,data}'::text[], false)
     FROM jsonb_to_recordset($1::text::jsonb) given(text text, position bigint) CROSS JOIN CAST(text AS jsonb) sent
     LEFT JOIN jsonb_array_elements($2::text::jsonb->'events') read ON (read->>'position')::bigint = given.position
     LEFT JOIN events ON events.position = given.position`,
    [JSON.stringify(acknowledged), read],
  )
  t.is(rows.length, acknowledged.length)
  t.deepEqual(
    rows.filter(([, isEqual]) => isEqual !== true),
    [],
    `SEED=${seed}`,
  )
})
