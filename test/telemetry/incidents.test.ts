import test from 'ava'
import { reasonOfEvent } from '../../src/telemetry/event-reasons.js'
import {
  IncidentLog,
  incidentOf,
  incidentsMax,
  mergeIncidents,
  newestIncidents,
} from '../../src/telemetry/incidents.js'
import { NodeRecord } from '../../src/telemetry/node-record.js'
import type { Problem } from '../../src/telemetry/ranking.js'

const problem = (subject: string, toldBy = 'n1'): Problem => ({
  cause: { code: 'disk-full', subject, sentence: `${subject} is full.`, help: '', toldBy },
  consequences: [],
})

/** A problem that is seen twice, and is over 10 ms after its start. */
function suffer(log: IncidentLog, found: Problem, startMs: number): IncidentLog {
  log.observe([found], startMs)
  log.observe([found], startMs + 5)
  log.observe([], startMs + 10)
  return log
}

test('a problem that one look finds is no incident, and neither is a note', (t) => {
  const log = new IncidentLog()

  log.observe([problem('a')], 0)
  suffer(log, { cause: { ...problem('b').cause, rank: 'note' }, consequences: [] }, 5)

  t.deepEqual(log.incidents, [])
})

test('a cause that returns soon continues its incident, and later begins another', (t) => {
  const log = new IncidentLog()

  for (const startMs of [0, 60_000, 3_600_000]) suffer(log, problem('a'), startMs)

  t.like(log.incidents, [
    { startMs: 0, endMs: 60_010, count: 2 },
    { startMs: 3_600_000, endMs: 3_600_010, count: 1 },
  ])
})

test('the elections of several partitions are not all attributed to the first', (t) => {
  const log = new IncidentLog()
  const elect = (partition: string): string[] => {
    const event = { kind: 'election', partition, count: 1, longestMs: 0, totalMs: 0 } as const
    const cause = { ...reasonOfEvent(event, 'n1')!, toldBy: 'n1' }
    log.add(incidentOf({ cause, consequences: [] }, 0))
    return log.incidents.map(({ count, sentence }) => `${count}: ${sentence}`)
  }

  elect('shop')
  t.deepEqual(elect('shop'), ['2: shop lost its leader and elected n1.'])
  elect('stock')
  t.deepEqual(elect('shop'), ['4: Several partitions lost their leader and elected n1.'])
})

test('the trace of an unfinalized upgrade to 0.5.0 is never evicted', (t) => {
  const evidence = { closedGates: ['data-origins', 'page-log'] }
  const cause = { ...problem('cluster').cause, code: 'upgrade-unfinished', evidence }
  const log = suffer(new IncidentLog(), { cause, consequences: [] }, 0)

  for (let at = 1; at <= incidentsMax; at++) suffer(log, problem(`p${at}`), 100 * at)

  t.like(log.incidents, [{ evidence }, { subject: 'p2' }])
})

test('a node that has only a copy of that trace keeps it and relays it, however much happens later', (t) => {
  const evidence = { closedGates: ['page-log'] }
  const ended = (subject: string, atMs: number) => ({
    ...incidentOf(problem(subject), atMs),
    endMs: atMs,
  })
  const record = new NodeRecord({ node: 'n4', dataDir: 'unused', isEncrypted: false })
  record.noteCopies([{ ...ended('cluster', 0), code: 'upgrade-unfinished', evidence }])

  for (let at = 1; at <= incidentsMax; at++) {
    record.noteCopies([ended(`p${at}`, at)])
    record.noteEvent(problem(`q${at}`).cause, at)
  }

  t.like(newestIncidents(record.announced, 1_000).at(-1), { evidence })
})

test('the record is bounded, and loses its oldest incidents', (t) => {
  const log = new IncidentLog()

  for (let at = 0; at <= incidentsMax; at++) suffer(log, problem(`p${at}`), 100 * at)

  t.deepEqual([log.incidents.length, log.incidents[0]?.subject], [incidentsMax, 'p1'])
})

test('overlapping incidents of several nodes are one', (t) => {
  const of = (node: string, startMs: number) =>
    suffer(new IncidentLog(), problem('a', node), startMs).incidents

  t.like(mergeIncidents([...of('n2', 5), ...of('n1', 0), ...of('n3', 99)]), [
    { nodes: ['n1', 'n2'], startMs: 0, endMs: 15 },
    { nodes: ['n3'] },
  ])
})
