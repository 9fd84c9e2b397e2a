import test from 'ava'
import { decodeState, digestOf, encodeState } from '../engine/codec.js'
import { currentFlags } from '../engine/installed.js'
import { channelMax } from '../engine/outbox.js'
import { Partition } from '../engine/partition.js'
import { queries } from '../partition/queries.js'
import { Fleet, range } from './support/fleet.js'
import { at } from './support/rules.js'
import { noteBundle } from './support/sinks.js'

const url = 'http://127.0.0.1:9/'
const mebibyte = 1024 ** 2

/** A partition whose only alerts are those of the bundle. */
function fleetWith(text: string, flags?: object): Fleet {
  const fleet = new Fleet(text, flags)
  fleet.apply('remove', JSON.stringify({ name: 'echo' }))
  return fleet
}

function sendUsers(fleet: Fleet, count: number, fields: object = {}): void {
  fleet.send(range(0, count).map((n) => at(fleet.now, { user: `u${n}`, ...fields })))
}

/** Takes the backlog of a sink as its sender would. @returns the ids. */
function deliver(fleet: Fleet, key: string, channel = 'alerts'): string[] {
  const ids: string[] = []
  for (;;) {
    const events = queries.pending(fleet.partition, { key, channel, limit: 200 })
    if (events.length === 0) return ids
    ids.push(...events.map(({ event }) => event.id))
    fleet.apply('delivered', JSON.stringify([[key, events.at(-1)?.sequence]]))
  }
}

const reportFailure = (fleet: Fleet, key: string): unknown =>
  fleet.apply('delivered', JSON.stringify([[key, 0, { problem: 'no answer' }]]))

const setBudget = (fleet: Fleet, bytes: number): unknown =>
  fleet.apply('settings', JSON.stringify({ patch: { state_bytes_max: bytes } }))

test('a sink gets the alerts of 100,000 hosts that fall silent together, beside a dead sink', (t) => {
  const rule = { by: ['user'], absent: '10s' }
  const fleet = fleetWith(noteBundle([{ url }, { url }], { rule }))
  reportFailure(fleet, 'notes/out1')
  sendUsers(fleet, 100_000)
  fleet.run(30)

  t.is(new Set(deliver(fleet, 'notes/out0')).size, 100_000)
  t.like(fleet.view, { dropped: 0, sinks: [{ backlog: 0 }, { backlog: 100_000 }] })

  t.is(deliver(fleet, 'notes/out1').length, 100_000)
  t.is(fleet.said.length, channelMax)
})

test('the backlog of a dead sink is bounded, and gives way to that of a sink which answers', (t) => {
  const fleet = fleetWith(noteBundle([{ url }], { rule: { when: 'payload.to == "live"' } }))
  const rule = { when: 'payload.to == "dead"', emit: { channel: 'other' } }
  fleet.install(noteBundle([{ url, channel: 'other' }], { name: 'dead', rule }))
  setBudget(fleet, 4 * mebibyte)
  reportFailure(fleet, 'dead/out0')

  sendUsers(fleet, channelMax + 3_000, { to: 'live' })
  sendUsers(fleet, channelMax + 5_000, { to: 'dead' })
  const restored = new Partition('p0')
  decodeState(restored, encodeState(fleet.partition))
  sendUsers(fleet, 1_000, { to: 'dead' })
  restored.apply(fleet.log.at(-1) as never, fleet.log.length)

  const [live, dead] = fleet.view.sinks
  t.like(live, { backlog: channelMax + 3_000, dropped: 0 })
  t.true(dead !== undefined && dead.backlog < channelMax + 2_000)
  t.is((dead?.backlog ?? 0) + (dead?.dropped ?? 0), channelMax + 6_000)
  t.true(fleet.view.backlogUtilization > 0.95)
  t.regex(queries.undelivered(fleet.partition, 1)[0]?.reason ?? '', /exceeded state_bytes_max/)
  t.is(digestOf(restored), digestOf(fleet.partition))
})

test('a long backlog follows its rule to another channel, and outlasts the removal of its bundle', (t) => {
  const count = channelMax + 500
  const fleet = fleetWith(noteBundle([{ url }]))
  sendUsers(fleet, count)
  const rule = { emit: { channel: 'pages' } }

  fleet.install(noteBundle([{ url, channel: 'pages' }], { version: 2, rule }))
  sendUsers(fleet, count)
  fleet.apply('remove', JSON.stringify({ name: 'notes' }))

  t.regex(Buffer.from(encodeState(fleet.partition)[0] ?? []).toString(), /^\{"format":11,/)
  t.is(deliver(fleet, 'notes/out0', 'pages').length, 2 * count)
  t.like(fleet.view, { dropped: 0, backlog: 0 })
  t.is(fleet.said.length, 2 * channelMax)
})

test('a sink of a version from before ceptra-0-8 still loses the oldest alerts of a burst', (t) => {
  const fleet = fleetWith(noteBundle([{ url }]), { ...currentFlags, scaled: undefined })

  sendUsers(fleet, channelMax + 7)

  t.like(fleet.view, { dropped: 7, backlog: channelMax, backlogUtilization: 1 })
})
