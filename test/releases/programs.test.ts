import { pathToFileURL } from 'node:url'
import test from 'ava'

import type { MachineDefinition, NodeOptions } from '../../src/index.js'
import { freePorts } from '../../src/testing.js'
import type * as Testing from '../../src/testing.js'
import { openFixture } from './declare.js'
import { releases } from './fixtures.js'
import { linkPackage, programs, runProgram } from './programs.js'

type Stock = MachineDefinition<
  unknown,
  { move: (state: unknown, input: { item: string; pieces: number }) => unknown },
  { all: (state: unknown) => unknown }
>

interface Inventory {
  readonly serve: (
    options: NodeOptions,
    httpPort: number,
  ) => Promise<{ readonly url: string; close(): Promise<void> }>
}

for (const release of releases) {
  for (const name of Object.keys(programs)) {
    test.serial(`${name} of ${release} runs unchanged and prints the same`, async (t) => {
      const { site, expected } = await openFixture(t, release, 'programs')
      await linkPackage(site)

      t.deepEqual(await runProgram(site, name), (expected as Record<string, string[]>)[name])
    })
  }
}

// From this release on, the inventory is a typed state machine, and its server has fixed ports.
for (const release of releases.slice(releases.indexOf('f03d8f4b'))) {
  test.serial(`the inventory's machine of ${release} runs unchanged on three nodes`, async (t) => {
    const { site } = await openFixture(t, release, 'programs')
    await linkPackage(site)
    const module = pathToFileURL(site.path('inventory/dist/stock.js')).href
    const { stock } = (await import(module)) as { stock: Stock }
    // The program has imported the package, whose classes are not those of src.
    const { TestCluster } = (await import(import.meta.resolve('clustor/testing'))) as typeof Testing
    const cluster = await TestCluster.start({
      machines: { stock },
      parentDirectory: site.directory,
    })
    t.teardown(() => cluster.remove())
    const replicas = await Promise.all(
      cluster.names.map((name) => cluster.node(name).replicate('inventory', stock)),
    )

    for (const { commands } of replicas) await commands.move({ item: 'apples', pieces: 2 })

    t.deepEqual(await replicas[0]!.queries.all(), { apples: 6 })
  })
}

// The first release had no inventory example.
for (const release of releases.slice(1, releases.indexOf('f03d8f4b'))) {
  test.serial(`the inventory service of ${release} runs unchanged on three nodes`, async (t) => {
    const { site } = await openFixture(t, release, 'programs')
    await linkPackage(site)
    const module = pathToFileURL(site.path('inventory/dist/service.js')).href
    const { serve } = (await import(module)) as Inventory
    const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`)
    const members = Object.fromEntries(
      [0, 1, 2].map((at) => [
        `n${at}`,
        { listen: addresses[at]!, clientListen: addresses[at + 3]! },
      ]),
    )
    const services = await Promise.all(
      Object.keys(members).map((nodeId) =>
        serve(
          { cluster: 'c', nodeId, dataDir: site.path(nodeId), members, segmentBytes: 2 ** 20 },
          0,
        ),
      ),
    )
    t.teardown(async () => {
      for (const service of services) await service.close()
    })

    for (const { url } of services)
      await fetch(`${url}/items/apples`, { method: 'POST', body: '2' })

    t.deepEqual(await (await fetch(`${services[0]!.url}/items`)).json(), { apples: 6 })
  })
}
