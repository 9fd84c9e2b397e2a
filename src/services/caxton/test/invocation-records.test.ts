import test from 'ava'
import { seedOf } from '../invocations/seeds.js'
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
