import test from 'ava'
import { parseExactJson } from 'clustor/service'
import { TimeSorter } from '../cli/time-sorter.js'
import { EventMapping } from '../ingest/mapping.js'
import type { MappingOptions } from '../ingest/mapping.js'
import { isPlainEvent } from '../ingest/plain-event.js'
import { randomNumbers } from './support/random.js'

function map(original: string, options: MappingOptions = {}): string {
  const warn = (): void => undefined
  const place = { lineNumber: 1, position: 1 }
  const { text, value } = parseExactJson(original, place, { warn, roundsFractions: true })
  const mapping = new EventMapping(options, { warn, fields: [], deriveId: () => 'derived' })
  return mapping.map({ ...place, text, original, fields: value as Record<string, unknown> })
}

const values = {
  id: ['"a"', '"b"', '""', '7', 'null'],
  time: [
    '1704067200000',
    '"2024-01-30T10:00:00.5Z"',
    '1704067200',
    '"2023-02-29T10:00:00Z"',
    '17040672000000000',
    '"2024-04-31T10:00:00Z"',
  ],
  source: ['"web"', '""', 'null', '["a"]', '{"id":"x","time":1704067200000}'],
  timestamp: ['1704067200'],
  specversion: ['"1.0"'],
  data_base64: ['"e30="'],
  n: ['1.5', '7000000000000000001', '1e999', String.raw`",\"id\":\"x"`],
}

test('a line that skips the mapping is one that the mapping leaves as it is', (t) => {
  const random = randomNumbers(3)
  const lines = Array.from({ length: 3_000 }, () => {
    const fields = Object.entries(values)
      .filter(([name]) => random() < (['id', 'time'].includes(name) ? 0.9 : 0.4))
      .map(([name, choices]) => `"${name}":${choices[Math.floor(random() * choices.length)] ?? ''}`)
    return `{${fields.join()}}`
  })

  const plain = lines.filter(isPlainEvent)

  t.true(plain.length > 50)
  t.deepEqual(
    plain.map((line) => map(line)),
    plain,
  )
})

test('options name the id, the time, the source and the partition key', (t) => {
  const record = { id: 'user-7', at: '05/03/2024 10:00', resource: { 'host.name': 'web' } }
  const options = {
    id: false,
    time: 'at',
    dateOrder: 'dmy',
    timeZone: '+01:00',
    source: 'app',
    key: 'resource.host.name',
  } as const

  t.deepEqual(JSON.parse(map(JSON.stringify(record), options)), {
    specversion: '1.0',
    id: 'derived',
    source: 'app',
    time: Date.UTC(2024, 2, 5, 9),
    partitionkey: 'web',
    data: record,
  })
})

const [date, timestamp, time] = [1_704_067_200.5, '2024-01-01T00:00:00.5Z', 1_704_067_200_500]
const shipped: [name: string, record: object, options: MappingOptions, expected?: object][] = [
  ['a relayed host wins over the parameter', { date, hostname: 'web' }, { source: 'relay' }],
  ['an own source wins over the parameter', { time, source: 'web' }, { source: 'relay' }],
  ['the parameter names a logger', { time, hostname: 'pod', msg: 'x' }, { source: 'web' }],
  ['the parameter wins over a stream', { date, source: 'stdout' }, { source: 'web' }],
  ['a dash is not a host', { date, host: '-', hostname: 'web' }, {}],
  ['Vector names the Kubernetes node', { timestamp, kubernetes: { pod_node_name: 'web' } }, {}],
  ['pino names its host', { time, hostname: 'web', msg: 'x' }, {}],
  [
    'an id and a source stay together',
    { id: 'a', time, source: 'web' },
    { source: 'x' },
    { id: 'a' },
  ],
  [
    'the preset fluent-bit',
    { date, id: 7, time: 3, host: 'client', hostname: 'web' },
    { preset: 'fluent-bit' },
  ],
  ['the preset vector', { timestamp, id: 7, host: 'web' }, { preset: 'vector' }],
  ['the preset pino', { time, id: 7, hostname: 'web' }, { preset: 'pino' }],
  ['the preset ecs', { '@timestamp': timestamp, host: { name: 'web' } }, { preset: 'ecs' }],
  ['the preset syslog-ng', { ISODATE: timestamp, HOST: 'web' }, { preset: 'syslog-ng' }],
  [
    'parameters win over a preset',
    { time: 1, at: time, n: 7, hostname: 'x' },
    { preset: 'pino', id: 'n', time: 'at', source: 'web' },
    { id: '7' },
  ],
  [
    'a time in two fields',
    { Date: '2024-01-01', Time: '00:00:00,500' },
    { time: 'Date,Time', source: 'web' },
  ],
]

for (const [name, record, options, expected] of shipped) {
  test(`id, sender and time of a record: ${name}`, (t) => {
    t.like(JSON.parse(map(JSON.stringify(record), options)), {
      id: 'derived',
      source: 'web',
      time,
      ...expected,
    })
  })
}

test('a record without the time that a preset or an option names is refused', (t) => {
  t.throws(() => map('{}', { preset: 'vector' }), { message: /"timestamp" does not hold a time/ })
  t.throws(() => map('{"d":"2024-01-01"}', { time: 'd,t' }), { message: /"t" is missing/ })
})

test('events that exceed the memory of the sort come in the order of time, then of the file', (t) => {
  const random = randomNumbers(5)
  const events = Array.from({ length: 2_000 }, (_, n) => ({
    id: `${n}`,
    time: Math.floor(300 * random()),
    text: '€\n'.repeat(n % 50),
  }))
  const sorter = new TimeSorter(100_000)

  for (const [position, event] of events.entries())
    sorter.add({ position, lineNumber: position, text: JSON.stringify(event) })

  t.deepEqual(
    Array.from(sorter.sorted(), ({ text }) => text),
    events.toSorted((a, b) => a.time - b.time).map((event) => JSON.stringify(event)),
  )
})
