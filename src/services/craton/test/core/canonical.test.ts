import { readFileSync } from 'node:fs'
import test from 'ava'
import canonicalize from 'canonicalize'
import { canonicalJson } from '../../core/canonical.js'
import { parseJson } from '../../core/json.js'

const quakes = new URL('../../../../../../data/earthquakes.ndjson', import.meta.url)

test('canonical JSON is that of another implementation of RFC 8785', (t) => {
  const characters = Array.from({ length: 300 }, (_, code) => String.fromCharCode(code))
  const texts = [
    `[${readFileSync(quakes, 'utf8').trim().replaceAll('\n', ',')}]`,
    JSON.stringify([...characters, '\u2028', '\ud7ff', '\ue000', '😀']),
    '{"10":[],"9":{},"":null,"😀":true,"\ufb33":1,"__proto__":[-0,1e21,1e-7,4.50,[null]]}',
  ]
  for (const value of texts.map((text) => parseJson(text)))
    t.true(canonicalJson(value) === canonicalize(value))
})

test('what would not be read back as it was sent is refused', (t) => {
  for (const text of [
    '1e999',
    '9007199254740993',
    '1152921504606846976',
    '"\\ud800"',
    '['.repeat(200) + ']'.repeat(200),
  ]) {
    t.throws(() => canonicalJson(parseJson(text)), { code: 'invalid_request' }, text)
  }
})

test('objects that share some of their names each keep their own members', (t) => {
  const objects = [
    { b: 1, z: 2 },
    { a: 3, z: { c: 4, z: 5 } },
    { z: 6 },
    { b: 7, z: 8 },
    { '': 9 },
    {},
  ]

  t.is(canonicalJson(objects), JSON.stringify(objects))
})
