import test from 'ava'

import { Client } from '../../src/client.js'
import { packData, sqlAccess } from '../../src/database/tasks/sql-operation.js'
import { TestCluster } from '../../src/testing.js'
import { over, told } from '../support/told.js'
import { notes } from './fixtures/notes.js'

test('why names an import until it has ended', async (t) => {
  await using cluster = await TestCluster.start({ names: ['n1'], machines: { notes } })
  const node = cluster.node('n1')
  await node.replicate('default', notes)
  await using client = await Client.connect({ endpoints: [cluster.endpoint('n1')] })
  const send = sqlAccess((operation) => client.operate('default', operation))

  await send({ step: 'begin-import', id: 'killed', baseline: 'none', data: packData([]) })

  t.regex((await told('import-unfinished', node)).help, /clustor sql import default /)
  await send({ step: 'abort-import', id: 'killed' })
  await over('import-unfinished', node)
})
