import { once } from 'node:events'
import { Worker } from 'node:worker_threads'

import test from 'ava'

test("a library's request cannot overflow a heap of 128 MiB", async (t) => {
  const worker = new Worker(new URL('fixtures/small-heap-sql.js', import.meta.url), {
    resourceLimits: { maxOldGenerationSizeMb: 128 },
  })
  t.teardown(() => worker.terminate())
  const tooBig = 'SQLITE_TOOBIG'

  const [codes] = (await once(worker, 'message')) as [unknown]

  t.deepEqual(codes, {
    ...{ fittingRows: 'ok', fittingClientRows: 85_000, escapedText: 'ok', left: 0 },
    ...{ rows: tooBig, returnedRows: tooBig, script: tooBig, statement: tooBig, objects: tooBig },
  })
})
