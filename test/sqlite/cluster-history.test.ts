import test from 'ava'

import { runHistory } from '../history/run-history.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test("a library's reads, writes, batches and transactions are linearizable through kills, pauses and partitions", async (t) => {
  const kinds = ['kill', 'pause', 'partition'] as const

  const { history, verdict, faults } = await runHistory({
    nodeCount: 3,
    seconds: 8,
    kinds,
    seed: 1,
    directory: temporaryDirectory(t),
    usesDatabase: true,
  })

  t.deepEqual(verdict, { kind: 'linearizable' })
  const succeeded = new Set(history.filter(({ outcome }) => outcome === 'ok').map(({ op }) => op))
  t.deepEqual([...succeeded].sort(), ['cas', 'delete', 'get', 'put'])
  for (const kind of kinds) t.true(faults[kind] > 0, kind)
})
