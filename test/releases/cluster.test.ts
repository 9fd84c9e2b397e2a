import { renameSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'

import { until } from '../../src/testing.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'
import { untilAccepted } from '../support/until-accepted.js'
import { fixturePath, releases, unpack } from './fixtures.js'
import { declareScenario } from './declare.js'
import { clusterScenario } from './scenarios/cluster.js'

declareScenario(clusterScenario)

test.serial(
  'the nodes of a cluster upgraded from the first release keep their ids when they get zones',
  async (t) => {
    const three = ['n1', 'n2', 'n3']
    const cluster = await OperatedCluster.create(t, { cluster: 'shop' })
    unpack(fixturePath(releases[0] ?? '', 'cluster.tar.gz'), cluster.directory)
    for (const name of three)
      renameSync(join(cluster.directory, 'data', name), cluster.dataDir(name))
    await Promise.all(three.map((name) => cluster.run(name, { table: three })))
    await cluster.untilVoters('default', 3)
    const count = await cluster.count('default')
    await untilAccepted(() => cluster.node('n1').cluster.finalizeUpgrade(), 'ERR_GATE_CLOSED')

    for (const name of three) {
      await cluster.stop(name)
      await cluster.run(name, undefined, { zone: `zone-${name}` })
      await cluster.untilVoters('default', 3)
    }

    const rows = await until(async () => {
      const listed = await cluster.node('n1').cluster.nodes()
      return listed.every(({ zone }) => zone !== '') && listed
    })
    t.deepEqual(
      rows.map(({ replica, zone }) => `${replica} ${zone}`),
      ['1 zone-n1', '2 zone-n2', '3 zone-n3'],
    )
    t.true(count > 100)
    t.is(await cluster.count('default'), count)
    const history = await cluster.ask(three, (client) => client.history('default'))
    t.regex(history?.clusterId ?? '', /^[\da-f]{32}$/)
  },
)
