import test from 'ava'
import { parseExactJson } from 'clustor/service'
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
