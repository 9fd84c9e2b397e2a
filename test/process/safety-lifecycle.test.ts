// The same operations on every program, beginning with a cluster of the previous release.
import assert from 'node:assert/strict'
import test from 'ava'

import { until } from '../../src/testing.js'
import type { Build } from '../releases/build.js'
import { previousRelease } from '../releases/previous.js'
import { currentBuild, ProgramCluster } from './lifecycle/cluster.js'
import { caxton, ceptra, clustor, craton } from './lifecycle/programs.js'

const founders = ['n1', 'n2', 'n3']
const release = previousRelease()
const killInFinalize = {
  NODE_OPTIONS: `--import=${import.meta.resolve('./lifecycle/kill-in-finalize.js')}`,
}

async function restart(cluster: ProgramCluster, name: string, build: Build): Promise<void> {
  await cluster.stop(name)
  cluster.start(name, build, [], name === 'n1' ? killInFinalize : {})
  await cluster.untilSettled()
}

/** Resolves when the founders report these versions. */
async function untilVersions(cluster: ProgramCluster, ...builds: readonly Build[]): Promise<void> {
  const rows = builds.map(({ version }, at) => `n${at + 1} +${version.replaceAll('.', '\\.')}\\b`)
  await cluster.untilPrints('n1', 'upgrade status', new RegExp(rows.join('[^]*')))
}

/** One node goes back before the end, and another is killed during the finalize. */
async function upgrade(cluster: ProgramCluster): Promise<void> {
  await restart(cluster, 'n1', currentBuild)
  await untilVersions(cluster, currentBuild, release, release)
  await restart(cluster, 'n1', release)
  for (const name of founders) await restart(cluster, name, currentBuild)
  await untilVersions(cluster, currentBuild, currentBuild, currentBuild)
  await interruptFinalize(cluster)
  await cluster.untilPrints('n2', 'upgrade finalize', /^(the cluster uses|nothing to finalize)/)
  await cluster.untilControlSettled()
}

/** @throws unless n1 dies before a gate is open. A program without a new gate has nothing to interrupt. */
async function interruptFinalize(cluster: ProgramCluster): Promise<void> {
  const closedGates = async (): Promise<string> =>
    (await cluster.untilPrints('n2', 'upgrade status --json', /(?<="closedGates":)\[.*?]/))[0]
  const before = await closedGates()
  if (before === '[]') return
  // A node that answers too late refuses the finalize.
  await until(async () => {
    await cluster.clustor('n1', 'upgrade finalize --timeout 5s')
    return !cluster.isRunning('n1')
  })
  assert.equal(await closedGates(), before)
  cluster.start('n1')
  await cluster.untilSettled()
}

for (const program of [clustor, craton, ceptra, caxton]) {
  test.serial(
    `${program.name} keeps every write through an upgrade, a join, a replacement and a forced recovery`,
    async (t) => {
      const cluster = await ProgramCluster.create(t, program)
      for (const name of founders) cluster.start(name, release)
      await cluster.write()
      await cluster.untilSettled()

      await cluster.whileWriting(async () => {
        await upgrade(cluster)
        await cluster.untilPrints('n1', 'upgrade status', /nothing is left to do/)

        cluster.start('n4')
        await cluster.untilSettled()
        await cluster.untilPrints('n1', 'nodes list', /n1[^]*n2[^]*n3[^]*n4/)
        t.like(await cluster.clustor('n1', 'nodes remove n4'), { code: 0 })
        await cluster.kill('n4', 'SIGTERM')

        await cluster.loseDisk('n3')
        await cluster.untilPrints('n1', 'why', /\bn3\b/)
        cluster.start('n3')
        await cluster.untilSettled()
        await cluster.untilControlSettled()
      })
      await cluster.untilSettled()
      t.deepEqual(await cluster.surplus(), [0, 0, 0])

      await cluster.untilCaughtUp(['n1'])
      await cluster.killAll()
      cluster.wipe('n3')
      await cluster.force('n1')
      await cluster.write()
      for (const name of ['n2', 'n3']) cluster.start(name)
      await cluster.untilSettled()
      await cluster.untilControlSettled()

      await cluster.kill('n1')
      await cluster.write()
      await until(async () => (await cluster.surplus()).every((count) => count >= 0))
      t.deepEqual(await cluster.surplus(), [0, 0])
    },
  )
}
