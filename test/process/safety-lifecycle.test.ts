// The same operations on every program. RELEASE_CHECKOUT names a compiled checkout of a release to upgrade from; without it,
// the upgrade is a rolling restart of this build.
import test from 'ava'

import { until } from '../../src/testing.js'
import { Build } from '../releases/build.js'
import { currentBuild, ProgramCluster } from './lifecycle/cluster.js'
import { caxton, ceptra, clustor, craton } from './lifecycle/programs.js'

const release = process.env['RELEASE_CHECKOUT']
const olderBuild = release === undefined ? currentBuild : new Build(release)

async function restart(cluster: ProgramCluster, at: 0 | 1 | 2, build: Build): Promise<void> {
  await cluster.stop(cluster.nodes[at], 'SIGTERM')
  cluster.start(cluster.nodes[at], build)
  await cluster.untilSettled()
}

/** One node goes back before the end, and another is killed during the finalize. */
async function upgrade(cluster: ProgramCluster): Promise<void> {
  const [n1, n2] = cluster.nodes
  if (olderBuild !== currentBuild) {
    await restart(cluster, 0, currentBuild)
    await restart(cluster, 0, olderBuild)
  }
  for (const at of [0, 1, 2] as const) await restart(cluster, at, currentBuild)
  const interrupted = cluster.clustor(n1, 'upgrade finalize --timeout 5s')
  await Promise.race([interrupted, cluster.untilControlHasLog(n1)])
  await cluster.stop(n1, 'SIGKILL')
  await interrupted
  cluster.start(n1)
  await cluster.untilSettled()
  await cluster.untilPrints(n2, 'upgrade finalize', /^(the cluster uses|nothing to finalize)/)
  await cluster.untilControlSettled()
}

for (const program of [clustor, craton, ceptra, caxton]) {
  test.serial(
    `${program.name} keeps every write through an upgrade, a join, a replacement and a forced recovery`,
    async (t) => {
      const cluster = await ProgramCluster.create(t, program)
      const [n1, n2, n3, n4] = cluster.nodes
      for (const node of [n1, n2, n3]) cluster.start(node, olderBuild)
      await cluster.write()
      await cluster.untilSettled()

      await cluster.whileWriting(async () => {
        await upgrade(cluster)
        await cluster.untilPrints(n1, 'upgrade status', /nothing is left to do/)

        cluster.start(n4)
        await cluster.untilSettled()
        await cluster.untilPrints(n1, 'nodes list', /n1[^]*n2[^]*n3[^]*n4/)
        t.like(await cluster.clustor(n1, 'nodes remove n4'), { code: 0 })
        await cluster.stop(n4, 'SIGTERM')

        await cluster.loseDisk(n3)
        await cluster.untilPrints(n1, 'why', /\bn3\b/)
        cluster.start(n3)
        await cluster.untilSettled()
        await cluster.untilControlSettled()
      })
      await cluster.untilSettled()
      t.deepEqual(await cluster.surplus(), [0, 0, 0])

      await Promise.all([cluster.stop(n1, 'SIGKILL'), cluster.stop(n2, 'SIGKILL')])
      await cluster.loseDisk(n3)
      await cluster.force(n1)
      await cluster.write()
      for (const node of [n2, n3]) cluster.start(node)
      await cluster.untilSettled()
      await cluster.untilControlSettled()

      await cluster.stop(n1, 'SIGKILL')
      await cluster.write()
      await until(async () => (await cluster.surplus()).every((count) => count >= 0))
      t.deepEqual(await cluster.surplus(), [0, 0])
    },
  )
}
