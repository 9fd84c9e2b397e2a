// npm run release:record -- RELEASE CHECKOUT [PART…]: records the fixtures of a release from its compiled checkout.
// RELEASE must be listed in releases.json. The parts are `lists`, `programs` and the names of the scenarios; by default all.
import { existsSync } from 'node:fs'
import { cp, mkdir, rm, writeFile } from 'node:fs/promises'

import { Api } from './api.js'
import { Build } from './build.js'
import { fixturePath, pack, releases } from './fixtures.js'
import { listFlags, listOptions, listRoutes } from './lists.js'
import { copyPrograms, linkPackage, programs, runProgram } from './programs.js'
import { Site } from './scenario.js'
import type { Expected, Scenario, Source } from './scenario.js'
import { caxtonScenario } from './scenarios/caxton.js'
import { ceptraScenario } from './scenarios/ceptra.js'
import { clusterScenario } from './scenarios/cluster.js'
import { cratonScenario } from './scenarios/craton.js'
import { databaseScenario } from './scenarios/database.js'
import { logStateScenario } from './scenarios/log-state.js'
import { logValuesScenario } from './scenarios/log-values.js'
import { logScenario } from './scenarios/log.js'
import { machinesScenario } from './scenarios/machines.js'
import { mountScenario, standbyScenario } from './scenarios/mount.js'
import { pageLogScenario } from './scenarios/page-log.js'
import { memoryScenario, sqliteScenario } from './scenarios/storages.js'
import { stopDatabase, stoppedDatabaseName } from './scenarios/stopped-database.js'
import { restoredTenantsScenario, tenantsScenario } from './scenarios/tenants.js'

const [release = '', checkout, ...parts] = process.argv.slice(2)
if (checkout === undefined || !releases.includes(release)) {
  console.error(`usage: npm run release:record -- ${releases.join('|')} CHECKOUT [PART…]`)
  process.exit(2)
}
const realNow = Date.now.bind(Date)
const build = new Build(checkout)
const isWanted = (part: string): boolean => parts.length === 0 || parts.includes(part)

await mkdir(fixturePath(release, '.'), { recursive: true })
if (isWanted('lists')) {
  await writeList('api.txt', new Api(build).list())
  await writeList('options.txt', await listOptions(build))
  await writeList('flags.txt', await listFlags(build))
}
if (isWanted('programs')) await recordPrograms()
// Only a release with that fault can record it, and only with better-sqlite3.
if (parts.includes(stoppedDatabaseName)) {
  await withSite(async (site) => {
    await stopDatabase(site)
    await save(site, stoppedDatabaseName, {})
  })
}
const engineScenarios = [
  logScenario,
  logStateScenario,
  logValuesScenario,
  clusterScenario,
  machinesScenario,
  memoryScenario,
  sqliteScenario,
  databaseScenario,
  pageLogScenario,
  mountScenario,
  standbyScenario,
  tenantsScenario,
  restoredTenantsScenario,
]
for (const each of [...engineScenarios, cratonScenario, ceptraScenario, caxtonScenario]) {
  if (isWanted(each.name) && each.isIn(build)) await recordScenario(each)
}

async function recordPrograms(): Promise<void> {
  const printed: Record<string, string[]> = {}
  await withSite(async (site) => {
    await copyPrograms(site)
    await linkPackage(site)
    for (const name of Object.keys(programs)) printed[name] = await runProgram(site, name)
  })
  await withSite(async (site) => {
    await copyPrograms(site)
    await save(site, 'programs', printed)
  })
}

async function recordScenario(scenario: Scenario): Promise<void> {
  const shiftMs = scenario.recordedAtMs === undefined ? 0 : scenario.recordedAtMs - realNow()
  Date.now = () => realNow() + shiftMs
  await withSite(async (site) => {
    await scenario.create(site)
    const reading =
      scenario.endsWithKill === true
        ? readCopy(scenario, site, 'data')
        : scenario.read(site, 'data')
    const expected: Expected = { data: await reading }
    await site.stopServers()
    const routes = listRoutes(site.routesFile)
    if (routes.length > 0) await writeList(`${scenario.name}-routes.txt`, routes)
    for (const name of [
      site.routesFile,
      ...(scenario.omitted ?? []).map((each) => site.path(each)),
    ]) {
      await rm(name, { recursive: true, force: true })
    }
    if (existsSync(site.path('backup')))
      expected.restored = await readCopy(scenario, site, 'restored')
    await save(site, scenario.name, expected)
  })
}

/** Reads a copy, which leaves the fixture as the servers left it. */
function readCopy(scenario: Scenario, original: Site, source: Source): Promise<unknown> {
  return withSite(async (site) => {
    await cp(original.directory, site.directory, {
      recursive: true,
      filter: (file) => !file.endsWith('.sock'),
    })
    if (source === 'restored') await scenario.restore?.(site)
    await scenario.start(site, source)
    return scenario.read(site, source)
  })
}

async function save(site: Site, name: string, expected: object): Promise<void> {
  await writeFile(site.path('expected.json'), JSON.stringify(expected, null, 1))
  pack(site.directory, fixturePath(release, `${name}.tar.gz`))
  console.log(`recorded ${name}.tar.gz`)
}

async function writeList(name: string, lines: readonly string[]): Promise<void> {
  await writeFile(fixturePath(release, name), `${lines.join('\n')}\n`)
  console.log(`recorded ${name}: ${lines.length} lines`)
}

async function withSite<Result>(use: (site: Site) => Promise<Result>): Promise<Result> {
  const prepared = await Site.prepare({ names: [] })
  const site = new Site(build, prepared, release)
  try {
    return await use(site)
  } catch (error) {
    console.error(site.log)
    throw error
  } finally {
    await site.remove()
  }
}
