import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { missingFrom } from '../house/project.js'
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
  const { name } = scenario
  const routesName = `${name}-routes.txt`
  for (const release of releasesWith(`${name}.tar.gz`)) {
    declare(`the ${name} data of ${release} opens whole and takes writes`, async (t) => {
      const site = await check(t, scenario, release, 'data')

      if (!existsSync(fixturePath(release, routesName))) return
      t.deepEqual(missingFrom(recordedList(release, routesName), listRoutes(site.routesFile)), [])
    })

    // The first release had no backups.
    if (scenario.restore === undefined || release === releases[0]) continue
    declare(`the ${name} backup of ${release} is restored whole and takes writes`, async (t) => {
      await check(t, scenario, release, 'restored')
    })
  }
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
