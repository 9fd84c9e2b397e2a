import test from 'ava'

import { WatchedReplicas } from '../../src/node/common/watched-replicas.js'
import type { Replica } from '../../src/replica/replica.js'

test('a task visits the active replicas each time, and the resting ones in turn', (t) => {
  const watched = new WatchedReplicas(() => undefined)
  const listeners = new Map<string, () => void>()
  const replicas = Array.from({ length: 100 }, (_, at) => ({
    name: `p${at}`,
    isStopped: false,
    activity: { rests: true },
    nextChange: () => new Promise(() => undefined),
    onRestEnd: (listener: () => void) => listeners.set(`p${at}`, listener),
  }))
  const fourVisits = (): string[] =>
    [1, 2, 3, 4].flatMap(() => watched.takeDue().map(({ replica }) => replica.name))
  for (const replica of replicas) watched.add({ replica: replica as unknown as Replica })

  t.is(watched.takeDue().length, 100)
  t.deepEqual(fourVisits().sort(), replicas.map(({ name }) => name).sort())

  replicas[7]!.activity.rests = false
  listeners.get('p7')!()
  t.is(fourVisits().filter((name) => name === 'p7').length, 4)

  for (const replica of replicas.slice(1)) replica.isStopped = true
  t.deepEqual(fourVisits(), ['p0', 'p0', 'p0', 'p0'])
})
