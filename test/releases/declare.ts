import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { missingFrom } from '../house/project.js'
import { optionalInCi } from '../support/needs.js'
import type { Declare } from '../support/needs.js'
import { Build } from './build.js'
import { fixturePath, recordedList, releases, releasesWith, unpack } from './fixtures.js'
import { listRoutes } from './lists.js'
import { Site } from './scenario.js'
import type { Expected, Scenario, Source } from './scenario.js'

/** Unpacks a fixture for the current build. @returns the site, and what the release itself saw there. */
export async function openFixture(
  t: ExecutionContext,
  release: string,
  name: string,
): Promise<{ site: Site; expected: unknown }> {
  const options = { owner: t, names: [] }
  const site = new Site(new Build(), await Site.prepare(options), release)
  unpack(fixturePath(release, `${name}.tar.gz`), site.directory)
  return { site, expected: JSON.parse(await readFile(site.path('expected.json'), 'utf8')) }
}

/** Declares the tests of a scenario for every release that has it. They are serial, because their addresses are fixed. */
export function declareScenario(scenario: Scenario, declare: Declare = test.serial): void {
  for (const release of releasesWith(`${scenario.name}.tar.gz`)) {
    declareData(scenario, release, declare)
    declareBackup(scenario, release, declare)
  }
}

/** The same for a product, which is slow to start. CI always opens its oldest and newest data, and restores its newest backup. */
export function declareProduct(scenario: Scenario): void {
  const recorded = releasesWith(`${scenario.name}.tar.gz`)
  const optional = optionalInCi('a later release is tested', test.serial)
  for (const release of recorded) {
    const ifNewest = release === recorded.at(-1) ? test.serial : optional
    declareData(scenario, release, release === recorded[0] ? test.serial : ifNewest)
    declareBackup(scenario, release, ifNewest)
  }
}

function declareData(scenario: Scenario, release: string, declare: Declare): void {
  const routesName = `${scenario.name}-routes.txt`
  declare(`the ${scenario.name} data of ${release} opens whole and takes writes`, async (t) => {
    const site = await check(t, scenario, release, 'data')

    if (!existsSync(fixturePath(release, routesName))) return
    t.deepEqual(missingFrom(recordedList(release, routesName), listRoutes(site.routesFile)), [])
  })
}

function declareBackup(scenario: Scenario, release: string, declare: Declare): void {
  // The first release had no backups.
  if (scenario.restore === undefined || release === releases[0]) return
  const title = `the ${scenario.name} backup of ${release} is restored whole and takes writes`
  declare(title, async (t) => {
    await check(t, scenario, release, 'restored')
  })
}

async function check(
  t: ExecutionContext,
  scenario: Scenario,
  release: string,
  source: Source,
): Promise<Site> {
  const { site, expected } = await openFixture(t, release, scenario.name)
  const recorded = (expected as Expected)[source]
  if (source === 'restored') await scenario.restore?.(site)
  await scenario.start(site, source)

  t.deepEqual(await scenario.read(site, source), recorded)

  await scenario.write(site, source)
  const written = await scenario.read(site, source)
  await site.killAll()
  await scenario.start(site, source)

  t.notDeepEqual(written, recorded)
  t.deepEqual(await scenario.read(site, source), written)
  return site
}
