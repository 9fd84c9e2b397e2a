import test from 'ava'
import { startsOf } from '../agents/turns.js'
import type { TimeRules } from '../state/journal.js'
import { questionOf } from './support/script.js'
import { EffectNames, seedOf } from '../invocations/seeds.js'
import type { InvocationRecord } from '../state/invocation-record.js'
import { InvocationRecords, resultBytesMax } from '../state/invocation-records.js'
import { knownIdsMin } from '../state/known-ids.js'
import { resultOf } from '../state/results.js'
import { message } from './support/replica.js'

const newRecords = (): InvocationRecords =>
  new InvocationRecords({ secret: 'secret', acceptedCount: 0, sweptAt: 0 })

function complete(records: InvocationRecords, app: string, id: string): void {
  const sent = message(id, { receiver: app })
  records.open(sent, { address: app, app, at: 0, generation: records.countAccepted() })
  records.end(sent, { status: 'completed', at: 0, reply: resultOf(sent, id) })
}

test('results are bounded, the busiest app makes room, and a loaded copy evicts the same ones', (t) => {
  const records = newRecords()
  complete(records, 'quiet', 'kept')
  for (let n = 0; n < 40_000; n += 1) complete(records, `busy-${2 - (n % 2)}`, `m${n}`)
  const copy = new InvocationRecords(records.saveHead())
  for (const chunk of records.saveChunks())
    copy.loadChunk(JSON.parse(JSON.stringify(chunk)) as InvocationRecord[])

  for (const each of [records, copy])
    for (let n = 0; n < 1_000; n += 1) complete(each, 'late', `l${n}`)

  t.true(records.ended().reduce((sum, { bytes }) => sum + bytes, 0) <= resultBytesMax)
  t.deepEqual(
    ['kept', 'm0', 'm39999'].map((id) => records.replyTo(id)?.content),
    ['kept', undefined, 'm39999'],
  )
  t.true(JSON.stringify(copy.saveChunks()) === JSON.stringify(records.saveChunks()))
})

test('an id that is used again after it was forgotten has another seed', (t) => {
  const records = newRecords()
  complete(records, 'a', 'daily')
  const first = seedOf(records, message('daily'))

  for (let n = 0; n < knownIdsMin; n += 1) records.countAccepted()
  complete(records, 'a', 'daily')

  t.not(seedOf(records, message('daily')), first)
})

test('a loaded copy picks the same record of an id that several receivers have had', (t) => {
  const records = newRecords()
  complete(records, 'b', 'shared')
  complete(records, 'a', 'shared')

  const copy = new InvocationRecords(records.saveHead())
  for (const chunk of records.saveChunks()) copy.loadChunk(chunk)

  t.is(records.withId('shared').length, 2)
  t.deepEqual(copy.withId('shared'), records.withId('shared'))
  t.deepEqual(copy.replyTo('shared'), records.replyTo('shared'))
})

const megabyte = 'x'.repeat(2 ** 20)

function fail(records: InvocationRecords, address: string, count: number, expires?: true): void {
  for (let n = 0; n < count; n += 1) {
    const sent = message(`${address}-${n}`, { receiver: address, content: megabyte })
    records.open(sent, { address, app: 'shop', at: 0 })
    records.end(sent, {
      status: 'failed',
      at: 0,
      letter: { message: sent, reason: 'down', at: 0, expires },
    })
  }
}

test('failing keys are refused before the others, also in a loaded copy', (t) => {
  const records = newRecords()
  fail(records, 'sync/bob', 1)
  for (const key of ['eve', 'mallory']) fail(records, `sync/${key}`, 70)
  const copy = new InvocationRecords(records.saveHead())
  for (const chunk of records.saveChunks()) copy.loadChunk(chunk)
  const addresses = ['sync/eve', 'front/eve', 'sync/bob', 'sync/new', 'sync']
  const refused = (): string[] =>
    addresses.filter((address) => copy.deadLetterFillFor({ app: 'shop', address }) >= 1)

  t.deepEqual(refused(), ['sync/eve', 'front/eve'])
  for (let key = 0; key < 64; key += 1) fail(copy, `sync/${key}`, 1)
  t.deepEqual(refused(), addresses)
  copy.discard(() => true, 0)
  t.deepEqual(refused(), [])
})

test('the dead letters of a FinalError use no share, and are bounded like results', (t) => {
  const records = newRecords()
  complete(records, 'shop', 'kept')

  fail(records, 'trip', 100, true)

  t.is(records.deadLetterFill('shop'), 0)
  t.is(records.deadLetterCount, 63)
  t.is(records.deadLetters().at(-1)?.message.message_id, 'trip-99')
  t.is(records.replyTo('kept')?.content, 'kept')
})

const firstRunAt = Date.UTC(2026, 0, 1, 9, 41, 17, 123)
const secondsOf = (at: number): number => Math.floor(at / 1_000)
const format5: TimeRules = { masksDerivedTimes: true }
const format8: TimeRules = { ...format5, masksEncodedAndEarlierTimes: true }
/** The turn has made a call before, whose duration differs from run to run. */
const earlierReading = (now: number): number => now - 1 - (now % 997)
const nameOf = (at: number, content: unknown, rules = format8): string =>
  new EffectNames('seed', [earlierReading(at), at], rules).messageIdOf('bank', content)

for (const [form, write] of Object.entries<(now: number) => unknown>({
  'the clock in seconds': secondsOf,
  'the clock without milliseconds': (now) => new Date(now).toISOString().slice(0, 19),
  'an HTTP date': (now) => new Date(now).toUTCString(),
  'a due date': (now) => [new Date(now + 30 * 864e5), secondsOf(now) + 3_600],
  'a copied time that equalled the clock': () => secondsOf(firstRunAt),
})) {
  test(`${form} does not change the name of an effect`, (t) => {
    const later = firstRunAt + 7_654_321

    for (const rules of [format5, format8])
      t.is(nameOf(later, write(later), rules), nameOf(firstRunAt, write(firstRunAt), rules))
  })
}

for (const [form, write] of Object.entries<(now: number) => unknown>({
  'a percent-encoded time': (now) => encodeURIComponent(new Date(now).toISOString()),
  'a time in a form body': (now) =>
    String(
      new URLSearchParams({
        http: new Date(now).toUTCString(),
        sql: new Date(now).toISOString().slice(0, 19).replace('T', ' '),
        json: JSON.stringify({ at: String(now) }),
      }),
    ),
  'a due date from an earlier reading of the clock': (now) => new Date(earlierReading(now) + 864e5),
})) {
  test(`${form} changes the name of an effect only before format 8`, (t) => {
    const later = firstRunAt + 7_654_321

    t.is(nameOf(later, write(later)), nameOf(firstRunAt, write(firstRunAt)))
    t.not(nameOf(later, write(later), format5), nameOf(firstRunAt, write(firstRunAt), format5))
  })
}

test('microseconds, and another distance to a due date, change the name of an effect', (t) => {
  const later = firstRunAt + 7_654_321
  const dueIn = (days: number): Date => new Date(earlierReading(firstRunAt) + days * 864e5)

  t.not(nameOf(later, later * 1_000), nameOf(firstRunAt, firstRunAt * 1_000))
  t.not(nameOf(firstRunAt, dueIn(1)), nameOf(firstRunAt, dueIn(2)))
})

test('a waiting turn keeps the rules for times under which it began', (t) => {
  const rulesOf = (history: object, format: 7 | 8): unknown => {
    const waiting = { message: questionOf(null), at: 0, tries: 0, notBefore: 0, ...history }
    return startsOf([waiting], undefined, { at: 5, format })[0]?.masksEncodedAndEarlierTimes
  }
  const begunUnder = (rules: TimeRules) => ({
    journal: [{ kind: 'start', at: 1, seed: 's', ...rules }],
  })

  t.deepEqual([rulesOf({}, 7), rulesOf({}, 8)], [undefined, true])
  t.deepEqual([rulesOf(begunUnder(format5), 8), rulesOf(begunUnder(format8), 8)], [undefined, true])
})

test('accounts and appointments change the name of an effect, and so do seconds before format 5', (t) => {
  const contents = [1234567890, 1234567891, '2026-01-02T15:00:00Z', '2026-01-02T15:30:00Z']

  t.is(new Set(contents.map((content) => nameOf(firstRunAt, content))).size, contents.length)
  t.not(
    nameOf(firstRunAt, secondsOf(firstRunAt), {}),
    nameOf(firstRunAt + 1_000, secondsOf(firstRunAt) + 1, {}),
  )
})
