import test from 'ava'
import protobuf from 'protobufjs'
import { otlpEvents } from '../ingest/otlp.js'
import { decodeRequest } from '../ingest/otlp-messages.js'

/** Nests the bytes in length-delimited fields with these numbers, the outermost first. */
const nested = (numbers: readonly number[], bytes: Uint8Array): Buffer =>
  numbers.reduceRight<Buffer>(
    (inner, number) =>
      Buffer.from(
        protobuf.Writer.create()
          .uint32(number * 8 + 2)
          .bytes(inner)
          .finish(),
      ),
    Buffer.from(bytes),
  )

test('a request with millions of empty records is refused', (t) => {
  const records = (count: number): Buffer =>
    nested([1, 2], Buffer.alloc(2 * count, nested([2], Buffer.alloc(0))))

  t.notThrows(() => decodeRequest('logs', 'protobuf', records(200_000)))
  t.throws(() => decodeRequest('logs', 'protobuf', records(2_000_001)), { code: 'ERR_LIMIT' })
})

test('a histogram with millions of one-byte buckets is refused', (t) => {
  const body = nested([1, 2, 2, 10, 1, 8, 2], Buffer.alloc(4_000_001))

  t.throws(() => decodeRequest('metrics', 'protobuf', body), { code: 'ERR_LIMIT' })
})

test('a log line that is not UTF-8 is kept, with replacement characters', (t) => {
  const body = nested([1, 2, 2, 5, 1], Buffer.from('caf\xe9', 'latin1'))

  t.like([...otlpEvents('logs', 'protobuf', body)], [{ data: { body: 'caf\ufffd' } }])
})

test('a summary keeps a sum of zero', (t) => {
  const metrics = [{ summary: { dataPoints: [{ sum: 0 }] } }]
  const json = Buffer.from(JSON.stringify({ resourceMetrics: [{ scopeMetrics: [{ metrics }] }] }))
  const sum = protobuf.Writer.create()
    .uint32(5 * 8 + 1)
    .double(0)
    .finish()
  const binary = nested([1, 2, 2, 11, 1], sum)

  t.like([...otlpEvents('metrics', 'json', json)], [{ data: { sum: 0 } }])
  t.like([...otlpEvents('metrics', 'protobuf', binary)], [{ data: { sum: 0 } }])
})
