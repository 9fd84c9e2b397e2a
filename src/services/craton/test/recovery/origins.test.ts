import { readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { verifierFor } from '../../core/note.js'
import { lastStepOf } from '../../core/origin.js'
import { verifyReceipt } from '../../index.js'
import { findRecoveryReason } from '../../server/cluster/new-history.js'
import type { Replica } from '../../server/cluster/replica.js'
import { LocalNode } from './local-node.js'

test("each forced recovery by the engine's own command begins one origin, and receipts stay valid", async (t) => {
  const node = await LocalNode.start(t)
  const { receipt = '' } = await node.client.append({ events: [{ subject: 'a', type: 'Paid' }] })
  const origins = [await node.origin()]

  for (const isForced of [true, false, true]) {
    await node.stop()
    if (isForced) await node.force()
    await node.start()
    origins.push(await node.origin())
  }

  const [first = '', second = '', restarted, third = ''] = origins
  t.is(new Set([first, second, third]).size, 3)
  t.is(restarted, second)
  t.deepEqual([lastStepOf(second)?.size, lastStepOf(third)?.size], [1, 2])
  t.deepEqual(await node.subjects(), ['a', '$recovery', '$recovery'])
  t.like(verifyReceipt(receipt, verifierFor(first, node.services.notary.verifier)), {
    checkpoint: { origin: first },
  })
})

test('records that the survivor never signed count as part of the new history only', async (t) => {
  const node = await LocalNode.start(t)
  const file = path.join(node.directory, 'meta/state.json')
  await node.append('signed')
  await node.stop()
  const signed = await readFile(file)
  await node.start()
  await node.append('in doubt')
  await node.stop()
  await writeFile(file, signed)

  await node.force()
  await node.start()

  t.is(lastStepOf(await node.origin())?.size, 1)
  t.deepEqual(await node.subjects(), ['signed', 'in doubt', '$recovery'])
})

test('a log that an earlier release recovered keeps its origin until it is forced again', (t) => {
  const lastTime = '2026-12-01T00:00:00.000Z'
  const log = { lastTime, state: new Map() } as unknown as Replica['log']
  const reasonAt = (epoch: number): unknown =>
    findRecoveryReason({ log, epoch }, { origin: 'craton/shop/4f3ac2/2', identity: null })

  t.is(reasonAt(Date.parse(lastTime) - 1), null)
  t.is(reasonAt(Date.parse(lastTime) + 1), 'majority-lost')
})
