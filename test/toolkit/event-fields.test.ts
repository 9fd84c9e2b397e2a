import test from 'ava'
import type { EventIdentity, EventOptions } from '../../src/service.js'
import { EventFields, FieldCheck } from '../../src/service.js'
import { all, open } from './read.js'

async function identities(
  records: readonly (object | string)[],
  options: EventOptions = {},
): Promise<{ read: EventIdentity[]; notes: string }> {
  const lines = records.map((record) =>
    typeof record === 'string' ? record : JSON.stringify(record),
  )
  const { input, notes } = await open('f', lines.join('\n'))
  const fields = new EventFields(options, { id: 'no id', time: 'no time' }, input.warn)
  const read = await all(input.objects((record) => fields.read(record)))
  input.summarize()
  return { read, notes: notes.join('\n') }
}

const ten = '2024-03-05T10:00:00Z'
const tenMs = Date.parse(ten)

test('the digits after the milliseconds are kept in every notation', async (t) => {
  const finer = async (time: unknown, options: EventOptions = {}) =>
    (await identities([{ time }], options)).read.map((read) => [read.timeMs, read.finerDigits])

  for (const time of [
    '2024-03-05T11:00:00.000045+01:00',
    '2024-03-05 10:00:00,000045000',
    '20240305T100000.000045Z',
    tenMs * 1000 + 45,
    `${tenMs}045000`,
  ])
    t.deepEqual(await finer(time), [[tenMs, '045']], String(time))
  t.deepEqual(await finer(`${tenMs / 1000}.000045`, { timeUnit: 's' }), [[tenMs, '045']])
  for (const time of [ten, tenMs, tenMs * 1000, '2024-03-05T10:00:00.000000Z'])
    t.deepEqual(await finer(time), [[tenMs, undefined]], String(time))
})

const times: [given: unknown, expected: string, options?: EventOptions][] = [
  [ten, ten],
  ['2024-03-05t11:00:00.123456+01:00', '2024-03-05T10:00:00.123Z'],
  ['2024-03-05 11:00:00+01', ten],
  ['2024-03-05 05:00 -0500', ten],
  ['2024-03-05 10:00:00', ten],
  ['2024-03-05 10:00:00 UTC', ten],
  ['2024/3/5 10:00', ten],
  ['20240305T100000Z', ten],
  ['2024-03-05', '2024-03-05T00:00:00Z'],
  ['0099-12-31', '0099-12-31T00:00:00Z'],
  ['Tue, 05 Mar 2024 10:00:00 GMT', ten],
  ['Tue Mar 05 2024 11:00:00 GMT+0100 (Central European Standard Time)', ten],
  ['Tue Mar  5 05:00:00 EST 2024', ten],
  ['March 5, 2024 12:30 AM', '2024-03-05T00:30:00Z'],
  ['05/Mar/2024:10:00:00 +0000', ten],
  ['13.03.2024 10:00', '2024-03-13T10:00:00Z'],
  ['3/13/2024, 1:00:00 PM', '2024-03-13T13:00:00Z'],
  ['05.03.2024 10:00', ten, { dateOrder: 'dmy' }],
  ['3/5/24 10:00', ten, { dateOrder: 'mdy' }],
  ['2024-03-05 11:00', ten, { timeZone: 'Europe/Berlin' }],
  ['2024-03-31 03:00', '2024-03-31T01:00:00Z', { timeZone: 'Europe/Berlin' }],
  ['2024-03-05 15:30', ten, { timeZone: '+05:30' }],
  [ten, ten, { timeZone: 'Asia/Tokyo' }],
  [tenMs, ten],
  [String(tenMs), ten],
  [tenMs * 1000, ten],
  [`${tenMs}999999`, ten],
  [-1e11, '1966-10-31T14:13:20Z'],
  [tenMs / 1000 + 0.123, '2024-03-05T10:00:00.123Z', { timeUnit: 's' }],
]

test('the usual ways to write a time are read, in UTC unless a zone is given', async (t) => {
  for (const [time, expected, options] of times) {
    const found = await identities([{ id: 1, time }], options)

    t.like(found, { read: [{ id: '1', timeMs: Date.parse(expected) }], notes: '' }, String(time))
  }
})

const refusals: [given: unknown, message: RegExp, options?: EventOptions][] = [
  ['05.03.2024 10:00', /--date-order/],
  ['13/03/24', /--date-order/],
  [tenMs / 1000, /is 2024-03-05 in seconds.*--time-unit s/],
  [String(tenMs / 1000), /--time-unit s/],
  ['45356', /--time-unit/],
  [20240305100000, /--time-unit/],
  ['2024-02-30', /not understood/],
  ['2024-03-05 25:00', /not understood/],
  ['2024-03-05 10:00 IST', /not understood/],
  ['5 Foo 2024', /not understood/],
  ['room 12', /not understood/],
  [true, /not understood/],
  [1e30, /not understood/],
  ['03/13/2024', /not understood/, { dateOrder: 'dmy' }],
  ['2024-03-31 02:30', /does not exist/, { timeZone: 'Europe/Berlin' }],
]

test('an ambiguous or impossible time is refused with its line and the option that settles it', async (t) => {
  for (const [time, message, options] of refusals) {
    const { read, notes } = await identities([{ id: 1, time }], options)

    t.deepEqual(read, [], String(time))
    t.regex(notes, new RegExp(`^f:1: .*${message.source}`))
  }
})

test('nanoseconds are not rounded up to the next millisecond', async (t) => {
  t.like((await identities([`{"time":${tenMs}999999}`])).read, [{ timeMs: tenMs }])
})

test('a date that can be read in one way only settles the order of those after it', async (t) => {
  const { read, notes } = await identities(
    ['13.02.2024', '05.03.2024', '03.14.2024'].map((time) => ({ time })),
  )

  t.like(read, [{ timeMs: Date.UTC(2024, 1, 13) }, { timeMs: Date.UTC(2024, 2, 5) }])
  t.regex(notes, /^f:3: /)
})

test('milliseconds that count up from 0 are read, with a warning', async (t) => {
  const { read, notes } = await identities([0, 9e7, 2e8].map((time) => ({ id: 1, time })))

  t.like(read, [{ timeMs: 0 }, { timeMs: 9e7 }, { timeMs: 2e8 }])
  t.regex(notes, /falls in 1970 in 3 of 3 records .*--time-unit/)
})

test('of a repeated hour the first is taken, with a warning', async (t) => {
  const { read, notes } = await identities([{ time: '2024-10-27 02:30' }], {
    timeZone: 'Europe/Berlin',
  })

  t.like(read, [{ timeMs: Date.parse('2024-10-27T00:30:00Z') }])
  t.regex(notes, /occurs twice/)
})

test('a missing id or time is counted with a likely field, and refused if an option names it', async (t) => {
  const records = [
    { ID: 1, 'Flight Date': ten },
    { id: {}, time: ten },
  ]

  const { read, notes } = await identities(records)

  t.deepEqual(read, [
    { id: null, timeMs: null },
    { id: null, timeMs: tenMs },
  ])
  t.regex(
    notes,
    /"time" is missing in 1 of 2 records .*--time 'Flight Date'\n.*--id ID\n.*not a string/,
  )
  t.regex((await identities(records, { id: 'ID' })).notes, /^f:2: field "ID" is missing \(--id\)/)
  t.regex((await identities(records, { time: 'Time' })).notes, /f:2: .*the record has "time"/)
})

test('the id and time columns of CSV match in any case', async (t) => {
  const { input } = await open('f.csv', `ID,Time\n1.10,${ten}\n`, { nameFields: ['id'] })
  const fields = new EventFields({}, { id: '', time: '' }, input.warn)

  t.deepEqual(await all(input.objects((record) => fields.read(record))), [
    { id: '1.10', timeMs: tenMs },
  ])
})

test('the fields that a rule reads are counted where they are missing or no number', async (t) => {
  const { input, notes } = await open('f', '{"User":"a","sale":{"sum":"12"}}\n{"sale":{"sum":1}}')
  const check = new FieldCheck(
    [
      { path: ['user'], isOptional: false, isNumber: false },
      { path: ['sale', 'sum'], isOptional: false, isNumber: true },
      { path: ['note'], isOptional: true, isNumber: false },
    ],
    input.warn,
  )

  await all(input.objects((record) => check.check(record.fields, record)))
  input.summarize()

  t.deepEqual(notes, [
    'field "user" is missing in 2 of 2 records (first at line 1); the record has "User"',
    'field "sale.sum" is not a number in 1 of 2 records (first at line 1); it is "12"',
  ])
})
