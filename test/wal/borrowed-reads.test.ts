import { setImmediate as nextTurn } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { DurableLog } from '../../src/log.js'
import { collect } from '../support/collect.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const payloads = Array.from({ length: 100 }, (_, at) => Buffer.alloc(10_000, at))
const batchBytesMax = 64 * 1024

async function filledLog(t: ExecutionContext): Promise<DurableLog> {
  const { log } = await DurableLog.open({ directory: temporaryDirectory(t), segmentBytes: 1 << 21 })
  t.teardown(() => log.close())
  await log.appendBatch(payloads)
  return log
}

for (const queued of [false, true]) {
  test.serial(
    `a reader with queued: ${queued} borrows a batch until it asks for the next`,
    async (t) => {
      const log = await filledLog(t)
      const copies: Buffer[] = []
      const buffers = new Set<ArrayBufferLike>()
      let batchCount = 0

      for await (const batch of log.readBatches({ borrowsPayloads: true, batchBytesMax, queued })) {
        await nextTurn()
        copies.push(...batch.map(({ payload }) => Buffer.from(payload)))
        for (const { payload } of batch) buffers.add(payload.buffer)
        batchCount += 1
      }

      t.deepEqual(copies, payloads)
      t.true(buffers.size < batchCount / 2, `${buffers.size} buffers for ${batchCount} batches`)
    },
  )
}

test.serial('other readers keep their payloads beside one that borrows', async (t) => {
  const log = await filledLog(t)
  const copies: Buffer[] = []

  const kept = await collect(log.read({ batchBytesMax }))
  for await (const { payload } of log.read({ borrowsPayloads: true, batchBytesMax })) {
    await nextTurn()
    copies.push(Buffer.from(payload))
  }

  t.deepEqual(copies, payloads)
  t.deepEqual<unknown, unknown>(
    kept.map(({ payload }) => payload),
    payloads,
  )
})
