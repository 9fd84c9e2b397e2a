// The one process test of `npm test`: every program starts, takes writes and survives a kill.
import test from 'ava'

import { until } from '../../src/testing.js'
import { ProgramCluster } from './lifecycle/cluster.js'
import { caxton, ceptra, clustor, craton } from './lifecycle/programs.js'

for (const program of [clustor, craton, ceptra, caxton]) {
  test(`three nodes of ${program.name} keep their writes and take more when one is killed`, async (t) => {
    const cluster = await ProgramCluster.create(t, program)
    for (const name of ['n1', 'n2', 'n3']) cluster.start(name)
    await cluster.write()
    await cluster.untilSettled()

    await cluster.kill('n1')
    await cluster.write()

    await until(async () => (await cluster.surplus()).every((count) => count >= 0))
    t.deepEqual(await cluster.surplus(), [0, 0])
  })
}
