import ava from 'ava'

import { until } from '../../src/testing.js'
import { clustor, untilOutput } from '../cluster/command.js'
import { MountedCluster } from './fixtures/mounted-cluster.js'

ava.serial(
  'a restored application names its old certificate, and starts once the same CA has issued a new one',
  async (t) => {
    const cluster = new MountedCluster(await MountedCluster.prepare({ owner: t, names: ['n1'] }))
    const [ca, identity] = [cluster.path('ca'), cluster.path('identity')]
    const [backupTo, dataDir] = [cluster.path('backup'), cluster.path('restored')]
    const issue = (...flags: string[]) =>
      clustor(['security', 'issue', '--ca', ca, '--as=node/n1', '--out', identity, ...flags])
    await clustor(['security', 'init-ca', '--cluster=shop', '--out', ca])
    await issue()
    cluster.configure('n1', { cluster: 'shop', identity, backupTo })
    await cluster.startNode('n1')
    await cluster.run('n1', ({ db }) => {
      db.exec("CREATE TABLE t AS SELECT 'tea' AS item")
    })
    await cluster.stop('n1')

    const steps = await clustor(['backup', 'restore', backupTo, '--to', dataDir])
    t.is(steps.code, 0, steps.stderr)
    t.regex(steps.stdout, /certificates .* `clustor security issue .*--cluster shop-restored /)

    cluster.configure('n1', { cluster: 'shop-restored', identity, dataDir })
    const starting = cluster.startNode('n1')
    const named =
      /certificate of n1 is for spiffe:\/\/shop\/node\/n1, not for the node n1 of the cluster shop-restored/
    await until(() => named.test(cluster.process('n1').stderr))
    const why = await untilOutput(() => clustor(['why', '--data-dir', dataDir]), named)
    t.regex(why.stdout, /^The certificate of n1.*\n( {2}- .*\n)*.*--cluster shop-restored --as/)
    t.is(why.code, 3)

    await issue('--cluster=shop-restored')
    await starting
    const row = await cluster.run('n1', ({ db }) => ({ ...db.prepare('SELECT item FROM t').get() }))
    t.deepEqual(row, { item: 'tea' })
  },
)
