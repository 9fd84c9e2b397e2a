import test from 'ava'

import { until } from '../../../src/testing.js'
import { ProgramCluster } from './cluster.js'

/** Declares the test that a program starts, takes writes and survives a kill. */
export function testStartAndKill(program: Parameters<typeof ProgramCluster.create>[1]): void {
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
