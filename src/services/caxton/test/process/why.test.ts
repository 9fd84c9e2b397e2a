import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import type { Reason } from 'clustor/admin'
import { diskTmpdir } from 'clustor/service'
import { planCluster, startNodes } from '../../cli/dev-cluster.js'
import { attempt, electionTimeoutMs, inPackage, until } from '../support/commands.js'

const folder = await mkdtemp(path.join(diskTmpdir(), 'caxton-why-'))
const program = fileURLToPath(new URL('../support/diverging-node.js', import.meta.url))
const cluster = await planCluster(folder, 0, { program, electionTimeoutMs })
await startNodes(cluster)
const { api } = cluster.node('node-1')

test.after.always(async () => {
  await cluster.stopAll()
  await rm(folder, { recursive: true, force: true })
})

const diverge = (name: string): boolean => process.kill(Number(cluster.pidOf(name)), 'SIGUSR2')

async function corruptNodes(): Promise<string[]> {
  const command = [process.execPath, inPackage('bin/caxton.js'), 'cluster', 'verify']
  const { output } = await attempt(command, { CAXTON_SERVER: api })
  return output.match(/^node-\d(?= .* CORRUPT$)/gm) ?? []
}

async function reason(wanted: string): Promise<Reason | undefined> {
  const response = await fetch(`${api}/clustor/v1/why`)
  const { reasons } = (await response.json()) as { reasons: Reason[] }
  return reasons.find(({ code }) => code === wanted)
}

test.serial('cluster verify and why name the same node', async (t) => {
  await until(async () => {
    const response = await fetch(`${api}/v1/cluster`)
    return response.text()
  }, /"active":3/)
  diverge('node-3')

  t.deepEqual(await corruptNodes(), ['node-3'])
  t.like(await reason('replicas-differ'), { evidence: { differing: ['node-3'] } })
})

test.serial('without a majority for one state, both name every node', async (t) => {
  const differing = ['node-1', 'node-2', 'node-3']
  diverge('node-2')

  t.deepEqual((await corruptNodes()).sort(), differing)
  t.like(await reason('replicas-differ'), { evidence: { differing } })
})

test.serial("after the loss of two nodes, why gives caxton's own commands", async (t) => {
  await Promise.all([cluster.kill('node-2'), cluster.kill('node-3')])

  await until(
    () => reason('quorum-lost'),
    /stop node-1, run `caxton server force-recover --yes`.*`caxton cluster remove --force/,
  )
  t.pass()
})
