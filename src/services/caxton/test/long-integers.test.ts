import test from 'ava'
import { quoteLongIntegers } from '../base/long-integers.js'

test('only the integers that a double would round are quoted', (t) => {
  const kept = [
    '[9007199254740991,1700000000000000000,0.12345678901234567890,1e300,-1.5e-400]',
    '{"text":"id 1234567890123456789 \\" 1234567890123456789"}',
    '{1234567890123456789 :1}',
    '[01234567890123456789]',
  ]

  for (const json of kept) t.is(quoteLongIntegers(json), json)
  t.is(quoteLongIntegers('9007199254740993'), '"9007199254740993"')
  t.is(
    quoteLongIntegers('{"a\\\\":-1234567890123456789,"b":[ 1e999]}'),
    '{"a\\\\":"-1234567890123456789","b":[ "1e999"]}',
  )
})
