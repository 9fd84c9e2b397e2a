import { cp, readFile, symlink, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import { CratonClient } from '../../index.js'
import { version } from '../../core/version.js'
import type { ClusterStatus } from '../../server/cluster/cluster-status.js'
import { Cluster, nodeIds } from './cluster.js'
import { Bench, installed } from './harness.js'

const nextVersion = '99.0.0'

/** Installs the package a second time, elsewhere, as the version to come. What it does is the same: what changes between real versions is the
 *  matter of the engine's gates, and this is about the procedure. */
async function installNext(bench: Bench): Promise<string> {
  const folder = path.join(bench.directory, 'next')
  for (const part of ['bin', 'dist', 'package.json']) {
    await cp(path.join(installed, part), path.join(folder, part), { recursive: true })
  }
  const engine = createRequire(path.join(installed, 'package.json')).resolve('clustor/package.json')
  await symlink(path.join(path.dirname(engine), 'node_modules'), path.join(folder, 'node_modules'))
  const file = path.join(folder, 'dist/core/version.js')
  await writeFile(file, (await readFile(file, 'utf8')).replace(version, nextVersion))
  return folder
}

/** The guide's commands, asked of all nodes. */
class Operator {
  readonly #t: ExecutionContext
  readonly #bench: Bench
  readonly #cluster: Cluster

  constructor(t: ExecutionContext, bench: Bench, cluster: Cluster) {
    this.#t = t
    this.#bench = bench
    this.#cluster = cluster
  }

  async status(): Promise<ClusterStatus> {
    return JSON.parse(await this.#admin('cluster', 'status', '--json')) as ClusterStatus
  }

  async versions(): Promise<(string | null)[]> {
    return (await this.status()).nodes.map((node) => node.version)
  }

  /** Stop, install, start, wait until it is in step. */
  async replace(id: number, folder?: string): Promise<void> {
    await this.#cluster.stop(id, 'SIGTERM')
    await this.#cluster.startNode(id, [], folder)
    this.#t.regex(await this.#admin('cluster', 'wait-healthy'), /^healthy: 3 nodes/)
  }

  async #admin(...words: string[]): Promise<string> {
    const servers = this.#cluster.endpoints.join(',')
    const { code, stdout, stderr } = await this.#bench.run('craton-admin', [
      ...['-s', servers],
      ...words,
    ])
    this.#t.is(code, 0, `${words.join(' ')}: ${stdout}${stderr}`)
    return stdout
  }
}

interface Written {
  readonly ids: readonly string[]
  readonly longestMs: number
}

/** Appends one event after the other until it is told to end. */
async function write(client: CratonClient, isEnded: () => boolean): Promise<Written> {
  const ids: string[] = []
  let longestMs = 0
  while (!isEnded()) {
    const startMs = performance.now()
    const id = `order-${ids.length}`
    await client.append({ events: [{ subject: 'orders', type: 'Ordered', id }] })
    ids.push(id)
    longestMs = Math.max(longestMs, performance.now() - startMs)
  }
  return { ids, longestMs }
}

test('three nodes get another version one by one, the leader last, and one goes back, while a client writes [99]', async (t) => {
  const bench = await Bench.create(t)
  const next = await installNext(bench)
  const cluster = await Cluster.start(bench)
  const operator = new Operator(t, bench, cluster)
  const client = new CratonClient({ endpoints: cluster.endpoints })
  t.teardown(() => {
    client.close()
  })
  let isEnded = false
  const written = write(client, () => isEnded)

  const { leader } = await operator.status()
  const followers = nodeIds.filter((id) => id !== leader)
  for (const id of followers) await operator.replace(id, next)
  t.is((await operator.versions())[leader - 1], version)

  await operator.replace(leader, next)
  t.deepEqual(await operator.versions(), [nextVersion, nextVersion, nextVersion])

  await operator.replace(2)
  t.deepEqual(await operator.versions(), [nextVersion, version, nextVersion])

  isEnded = true
  const { ids, longestMs } = await written
  t.log(`${ids.length} appends, the longest took ${Math.round(longestMs)} ms`)
  t.deepEqual(await readIds(client), ids)
})

async function readIds(client: CratonClient): Promise<string[]> {
  const ids: string[] = []
  for (let after = -1; ;) {
    const events = await client.read({ stream: 'orders', after, limit: 10_000 })
    if (events.length === 0) return ids
    ids.push(...events.map(({ id }) => id))
    after = Number(events.at(-1)?.position)
  }
}
