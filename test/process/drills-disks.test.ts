/** Drills in which a disk fails; see test/cluster/drill.ts. */
import { rmSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'

import { until } from '../../src/testing.js'
import { commandsIn, Drill, three } from '../cluster/drill.js'
import { SmallDisk } from '../cluster/small-disk.js'
import { mountingTest } from '../support/mounting.js'

test('corrupt segment: the repair is reported until its command has removed the corrupt files', async (t) => {
  const drill = await Drill.create(t)
  await drill.start()
  await drill.write('rotting')
  await drill.write('later')
  await drill.corrupt('n3', { default: 'rotting7' })
  await drill.start(['n3'])

  // Asked from elsewhere, so the command must carry the address.
  const flags = ['--endpoints', drill.endpoints.join()]
  const repaired = /^n3 found its replica of default corrupt and has repaired it/
  const { help } = await drill.firstReason('elsewhere', 'replica-replaced', repaired, flags)

  t.regex((await drill.run('elsewhere', ...commandsIn(help))).stdout, /n3: .* removed/)
  await drill.assertHealed()
})

mountingTest('full disk: its node is named, and resumes when there is space', async (t) => {
  const drill = await Drill.create(t)
  const disk = SmallDisk.mount(drill.dataDir('n2'))
  if (disk === null) throw new Error('the disk was not mounted')
  t.teardown(() => disk.unmount())
  await drill.start(['n1', 'n2', 'n3'], {
    CLUSTOR_UNSAFE_FILE_SYSTEM: 'true',
    // The node would make room by shortening a longer one.
    CLUSTOR_LEDGER_BYTES_MAX: '256KiB',
  })
  await drill.write('before')
  disk.fill()
  await drill.ask(three, async (client) => {
    // More than the segments that n2 has preallocated.
    for (let at = 0; at < 16; at++)
      await client.keyValue('default').put(`big${at}`, Buffer.alloc(500_000, at))
  })
  await drill.write('meanwhile', ['n1', 'n3'])

  const { help } = await drill.firstReason('n1', 'disk-full', /^The disk of n2 is full/)

  disk.free()
  await drill.run('n1', ...commandsIn(help))
  // The small disk is in memory, which the nodes were told to accept.
  await drill.untilNoProblems('n1', 'risky-options')
  await drill.write('after')
  await drill.ask(three, (client) => drill.assertRows(client))
})

test('slow disk: its node is named after many fast writes, and is drained until the disk is repaired', async (t) => {
  const drill = await Drill.create(t)
  const hold = drill.path('hold')
  await Promise.all([
    drill.start(['n1', 'n3']),
    drill.start(['n2'], { CLUSTOR_TEST_HOLD_SYNCS: hold }),
  ])
  for (let round = 0; round < 10; round++) await drill.write(`fast${round}-`)
  const repair = new AbortController()
  t.teardown(() => repair.abort())
  // Each round lets one write wait 400 ms for the disk of n2.
  const slowly = drill.ask(three, async (client) => {
    while (!repair.signal.aborted) {
      writeFileSync(hold, '')
      const put = client.keyValue('default').put('slow', 'x')
      await pause(400)
      rmSync(hold)
      await Promise.all([put, pause(5)])
    }
  })

  // While other tests make the disk slow for a second node, the remedy is not to drain.
  const [drain, resume] = await until(async () => {
    const { help } = await drill.firstReason('n1', 'disk-slow', /^The disk of n2 is slow/)
    return help.includes('nodes drain') && commandsIn(help)
  })

  await drill.run('n1', drain)
  await until(async () => (await drill.status('n2')).role === 'follower')
  repair.abort()
  await slowly
  await drill.run('n1', resume)
  await drill.assertHealed()
})
