import test from 'ava'

import { StageHistory } from '../../src/node/observe/stage-history.js'
import { harbor } from '../support/console-stage.js'

test('charts begin with what was seen in the last looks, and anew after a pause', (t) => {
  const history = new StageHistory()
  for (let second = 0; second < 100; second++) history.note({ ...harbor(), atMs: second * 1_000 })

  t.is(history.pastAt(100_000).length, 90)
  t.is(history.pastAt(100_000)[0]?.atMs, 10_000)
  t.is(history.pastAt(100_000)[0]?.stages['orders']?.disk.medianMs, 0.9)

  t.deepEqual(history.pastAt(200_000), [])
  history.note({ ...harbor(), atMs: 200_000 })
  t.is(history.pastAt(200_000).length, 1)
})

test('the last figures of a leader that is silent are not charted again', (t) => {
  const history = new StageHistory()

  history.note({
    ...harbor(),
    nodes: harbor().nodes.map((node) => ({ ...node, silentSinceMs: 1 })),
  })

  t.deepEqual(history.pastAt(harbor().atMs)[0]?.stages, {})
})
