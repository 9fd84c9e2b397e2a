import path from 'node:path'
import test from 'ava'
import { Bench, startServer } from './harness.js'

test('a request is stored as it was sent, or refused', async (t) => {
  const bench = await Bench.create(t)
  const { client, endpoint } = await startServer(t, bench, path.join(bench.directory, 'c'))
  const url = `${endpoint}/v1/tenants/1/events`
  const call = async (query: string, request?: RequestInit) => {
    const response = await fetch(url + query, request)
    return `${response.status} ${await response.text()}`
  }
  const post = (body: string | Buffer, headers = {}) => call('', { method: 'POST', body, headers })
  const own = (more: string) => `{"events":[{"subject":"own","type":"T",${more}}]}`
  const binary = (type: string, body: string | Buffer, subject = 'binary') =>
    post(body, {
      'content-type': type,
      'ce-specversion': '1.0',
      'ce-type': 'T',
      'ce-subject': subject,
    })

  t.regex(await post(Buffer.from(own('"data":"Müller"'), 'latin1')), /^400 .*not valid UTF-8/)
  t.regex(await post(own('"data":98765432109876.543')), /^400 .*send it as a string/)
  t.regex(await post(own('"type":"U"')), /^400 .*occurs twice/)
  for (const time of ['2026-02-29T10:00:00Z', '2026-04-31T10:00:00Z', '2026-01-01T24:00:00Z'])
    t.regex(await post(own(`"time":"${time}"`)), /^400 .*RFC 3339/)
  t.regex(await post(own(`"data":[${'{},'.repeat(2e6)}{}]`)), /^413 .*event 1 .*max_record_size/)
  t.regex(await binary('text/plain', 'a', '50%'), /^400 .*ce-subject/)
  t.regex(await binary('text/plain', 'a', Buffer.from('Müller').toString('latin1')), /^400 /)
  t.regex(await binary('application/json', 'hello'), /^400 .*invalid JSON/)
  t.deepEqual(await client.read(), [])

  t.regex(await post(own('"time":"2024-02-29T23:30:00-05:00"')), /^200 /)
  await binary('text/plain', '[warn] grüß')
  await binary('text/plain', '{"a":1}')
  await binary('application/vnd.shop+json', '12')
  await binary('image/png', Buffer.of(0x89, 0xff))
  await binary('application/octet-stream', 'abc')
  t.like(await client.read({ stream: 'binary' }), [
    { data: '[warn] grüß' },
    { data: { a: 1 } },
    { data: 12 },
    { data_base64: 'if8=' },
    { data_base64: 'YWJj' },
  ])

  const log = '[info] \u001b[32mready\n'.repeat(200)
  await binary('text/plain', log, 'log')
  t.like(await client.read({ stream: 'log' }), [{ data: log }])

  t.regex(await call('?streem=own'), /^400 .*streem.*use stream, after/)
  t.regex(await call('?stream=own&stream=binary'), /^400 .*more than once/)
  await client.erase('own')
  t.regex(await call('?stream=own'), /^410 /)
  t.regex(await call('?stream=never'), /^200 /)
})
