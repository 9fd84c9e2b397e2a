import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

import { test } from '../sim/world/virtual-test.js'
import { until } from '../../src/testing.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'

type Files = ReadonlyMap<string, Buffer>

/** Small, so that a snapshot lets the log be compacted. */
const options = {
  segmentBytes: 64 * 1024,
  payloadBytesMax: 8192,
  proposalBytesMax: 4096,
  logKeepBytes: 0,
  backupLagMs: 100,
}
const keyCount = 100

/** The new content of a file, from its present and an earlier one. Null removes it, and undefined leaves it out. */
const damages: Record<string, (now: Buffer, earlier?: Buffer) => Buffer | null | undefined> = {
  'a flipped bit': (now) => {
    // In JSON a digit, which leaves the file valid.
    const digit =
      now[0] === 0x7b ? now.toString('latin1').search(/\d\D*\d\D*"checksum"|\d"?\s*}\s*$/) : -1
    const offset = digit >= 0 ? digit : now.findLastIndex((byte) => byte !== 0) >> 1
    return offset < 0 ? undefined : flipped(now, offset)
  },
  'a flipped format': (now) => {
    const found = /"format": ?\d/.exec(now.toString('latin1', 0, 32))
    return found === null ? undefined : flipped(now, found.index + found[0].length - 1, 4)
  },
  removal: () => null,
  'an earlier version': (now, earlier) => (earlier?.equals(now) === false ? earlier : undefined),
}

/** A damage does not apply to every file. It must apply to at least this many kinds. */
const damagedCountsMin: Record<string, { cluster: number; single: number }> = {
  'a flipped bit': { cluster: 18, single: 15 },
  'a flipped format': { cluster: 8, single: 5 },
  removal: { cluster: 18, single: 15 },
  'an earlier version': { cluster: 9, single: 4 },
}

function flipped(bytes: Buffer, offset: number, mask = 1): Buffer {
  const copy = Buffer.from(bytes)
  copy[offset]! ^= mask
  return copy
}

function filesIn(directory: string, below = ''): Files {
  return new Map(
    readdirSync(join(directory, below)).flatMap((each): [string, Buffer][] => {
      const name = join(below, each)
      if (/^(damaged-|admin\.sock|LOCK|boot_record|last-state)/.test(each)) return []
      const file = join(directory, name)
      return statSync(file).isDirectory()
        ? [...filesIn(directory, name)]
        : [[name, readFileSync(file)]]
    }),
  )
}

/** An installed snapshot changes the log's directory from `wal` to `wal-N`. */
const kindOf = (name: string): string => name.replace(/wal-\d+/, 'wal').replace(/\d+/g, 'N')

/** The newest file of a kind, such as the last segment. */
const newestOf = (files: Files, kind: string): string | undefined =>
  [...files.keys()].sort().findLast((name) => kindOf(name) === kind)

function put(file: string, bytes: Buffer | null): void {
  if (bytes === null) rmSync(file)
  else writeFileSync(file, bytes)
}

/** Overwrites all keys, and compacts every log behind a snapshot. */
async function advance(cluster: OperatedCluster): Promise<void> {
  await cluster.ask(cluster.running, async (client) => {
    const store = client.keyValue('default')
    const keys = Array.from({ length: keyCount }, (_, at) => `k${at}`)
    await Promise.all(keys.map((key) => store.put(key, Buffer.alloc(1500, 1))))
  })
  await cluster.compact('default')
}

/** Writes one more key. @returns how many there are. */
async function addKey(cluster: OperatedCluster, name: string): Promise<number> {
  await cluster.fill('default', name, 1)
  return cluster.count('default')
}

for (const [damageName, damage] of Object.entries(damages)) {
  const countsMin = damagedCountsMin[damageName]!
  for (const role of ['leader', 'follower']) {
    test(`${damageName} in any one file of a ${role} is repaired without an operator`, async (t) => {
      const cluster = await OperatedCluster.found(t, ['n1', 'n2', 'n3'], options)
      const directory = cluster.dataDir('n1')
      await advance(cluster)
      await sleep(11_000)
      const earlier = filesIn(directory)
      // Otherwise the log of _control changes only if n1 happens to lead it.
      if (damageName === 'an earlier version')
        for (const to of ['n2', 'n3'])
          await cluster.node('n2').cluster.transferLeadership({ partition: '_control', to })
      await advance(cluster)
      let count = keyCount
      const damaged: string[] = []

      for (const kind of new Set([...filesIn(directory).keys()].map(kindOf))) {
        const to = role === 'leader' ? 'n1' : 'n2'
        await cluster.node('n2').cluster.transferLeadership({ partition: 'default', to })
        if (newestOf(filesIn(directory), kind) === undefined) await advance(cluster)
        await cluster.stop('n1')
        const files = filesIn(directory)
        const name = newestOf(files, kind) ?? ''
        const bytes = files.has(name) ? damage(files.get(name)!, earlier.get(name)) : undefined
        if (bytes !== undefined) put(join(directory, name), bytes)
        if (bytes !== undefined) damaged.push(kind)
        t.is(await addKey(cluster, kind), (count += 1), name)

        await t.notThrowsAsync(cluster.run('n1'), name)
        await t.notThrowsAsync(cluster.untilVoters('default', 3), name)
        const local = (): number | undefined =>
          cluster
            .node('n1')
            .partition('default')
            ?.readLocal((machine) => (machine as unknown as { keyCount: number }).keyCount).value
        await t.notThrowsAsync(
          until(() => local() === count),
          name,
        )
      }
      t.true(damaged.length >= countsMin.cluster, `only these were damaged: ${damaged.join()}`)
    })
  }

  test(`with ${damageName} in any one file a single node recovers, or changes nothing`, async (t) => {
    const cluster = await OperatedCluster.found(t, ['n1'], options)
    const directory = cluster.dataDir('n1')
    await advance(cluster)
    const earlier = filesIn(directory)
    // Otherwise node.json and incidents.json do not change.
    if (damageName === 'an earlier version') {
      const { cluster: operations } = cluster.node('n1')
      await operations.createPartition({ partition: 'later', machine: 'key-value' })
      await operations.freezePartition({ partition: 'later' })
      await sleep(11_000)
    }
    await advance(cluster)
    let count = keyCount
    const damaged: string[] = []

    for (const kind of new Set([...filesIn(directory).keys()].map(kindOf))) {
      count = await addKey(cluster, kind)
      await cluster.stop('n1')
      const files = filesIn(directory)
      const name = newestOf(files, kind) ?? ''
      const intact = files.get(name)
      // Nothing on a single node can tell an earlier version of its ledger or last segment from a crash.
      const isDetectable = damage !== damages['an earlier version'] || !name.endsWith('.log')
      const bytes = intact && isDetectable ? damage(intact, earlier.get(name)) : undefined
      if (bytes !== undefined) put(join(directory, name), bytes)
      if (bytes !== undefined) damaged.push(kind)

      const found = await cluster
        .run('n1')
        .then(() => cluster.count('default', ['n1'], 5_000))
        .catch(() => null)

      if (found === null) {
        if (cluster.isOpen('n1')) await cluster.stop('n1')
        const kept = [...files.keys()].filter((each) => existsSync(join(directory, each)))
        const isExpected = (each: string): boolean => each === name || kept.includes(each)
        t.deepEqual(
          [...files.keys()].filter((each) => !isExpected(each)),
          [],
          name,
        )
        t.true(existsSync(dirname(join(directory, name))), name)
        put(join(directory, name), intact!)
        await cluster.run('n1')
      }
      t.is(await cluster.count('default'), count, name)
    }
    t.true(damaged.length >= countsMin.single, `only these were damaged: ${damaged.join()}`)
  })
}
