import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { resolveConfig } from '../config/config.js'
import { describeSearch, readDiscovery, savePeers } from '../config/discovery.js'
import type { Settings } from '../config/settings.js'

const addressOf = (name: string): string => `${name}:7946`

/** The data directory of node `a` after it has lost its log. @param founders as an earlier release recorded them. */
async function withoutLog(
  t: ExecutionContext,
  members: readonly string[],
  founders: readonly string[] = [],
): Promise<Settings> {
  const folder = mkdtempSync(path.join(tmpdir(), 'caxton-discovery-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const { values } = resolveConfig(null, { 'node.id': 'a', 'node.data_dir': folder })
  await savePeers(values, Object.fromEntries(members.map((name) => [name, addressOf(name)])))
  const table = founders.map((name) => [name, { cluster: addressOf(name), api: `${name}:8080` }])
  if (table.length > 0)
    writeFileSync(path.join(folder, 'members.json'), JSON.stringify(Object.fromEntries(table)))
  return values
}

test('--bootstrap founds no second cluster on a node that remembers other members', async (t) => {
  const settings = await withoutLog(t, ['a', 'b', 'c'])
  const discovery = await readDiscovery(settings, true)
  t.deepEqual(discovery.options.join, ['b:7946', 'c:7946'])
  t.regex(describeSearch(settings, discovery) ?? '', /rejoining.*delete .*peers\.json/)
})

test('a founder of an earlier release looks for the members that joined later', async (t) => {
  for (const founders of [['a'], ['a', 'b', 'c']]) {
    const { options } = await readDiscovery(await withoutLog(t, ['a', 'd', 'e'], founders), false)
    t.deepEqual(options.join, ['d:7946', 'e:7946'])
  }
})

test('nodes that were the whole cluster may found it again', async (t) => {
  const alone = await readDiscovery(await withoutLog(t, ['a']), true)
  const three = await readDiscovery(await withoutLog(t, ['a', 'b', 'c'], ['a', 'b', 'c']), false)
  t.is(alone.options.join, undefined)
  t.is(three.options.join, undefined)
})
