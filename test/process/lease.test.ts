import test from 'ava'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import { until } from '../../src/testing.js'
import { ClusterProcesses } from '../cluster/cluster-processes.js'
import { LinkNetwork } from '../cluster/network/link-network.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

/** A leader that stood still keeps its leadership here: what it answers is left to its lease. */
const settings = {
  leaseMs: 400,
  electionTimeoutMsMin: 600,
  electionTimeoutMsMax: 900,
  loopStallMsMax: 60_000,
}
const nodeCount = 3
const roundCount = 3
const readCount = 20
const patient = { timeoutMs: 60_000 }

interface SeenStatus {
  readonly role: string
  readonly leaseHeld: boolean
}

test('L03: a leader that was stopped for longer than its lease answers no read, of those that it finds in its sockets, with a value that its successor has replaced', async (t) => {
  const network = await LinkNetwork.open(nodeCount)
  t.teardown(() => {
    network.close()
  })
  const cluster = await ClusterProcesses.start(temporaryDirectory(t), settings, { hosts: network })
  t.teardown(() => cluster.killAll())
  for (let round = 1; round <= roundCount; round++) await stopAndRead(t, cluster, network, round)
})

async function stopAndRead(
  t: ExecutionContext,
  cluster: ClusterProcesses,
  network: LinkNetwork,
  round: number,
): Promise<void> {
  const leader = await leaseHolder(cluster)
  const ofLeader = await connect(t, [cluster.endpoint(leader)])
  const ofOthers = await connect(
    t,
    cluster.endpoints.filter((endpoint) => endpoint !== cluster.endpoint(leader)),
  )
  await ofLeader.keyValue('default').put('key', `old ${round}`, patient)
  await until(() => holdsLease(ofLeader))

  network.isolate(cluster.names.indexOf(leader))
  cluster.signal(leader, 'SIGSTOP')
  await ofOthers.keyValue('default').put('key', `new ${round}`, patient)
  const reads = Array.from({ length: readCount }, () => valueOf(ofLeader))
  // Another answer means that the reads have left, too.
  await valueOf(ofOthers)
  cluster.signal(leader, 'SIGCONT')
  // It has nobody to ask before it has answered for itself.
  await statusOf(ofLeader)
  network.heal()

  t.deepEqual(new Set(await Promise.all(reads)), new Set([`new ${round}`]))
}

async function connect(t: ExecutionContext, endpoints: readonly string[]): Promise<Client> {
  const client = await Client.connect({ endpoints })
  t.teardown(() => client.close())
  return client
}

const leaseHolder = (cluster: ClusterProcesses): Promise<string> =>
  until(async () => {
    const leader = await cluster.leader()
    return (await cluster.ask([leader], holdsLease)) && leader
  })

async function holdsLease(client: Client): Promise<boolean> {
  const { role, leaseHeld } = await statusOf(client)
  return role === 'leader' && leaseHeld
}

const statusOf = async (client: Client): Promise<SeenStatus> =>
  await client.status<SeenStatus>({ partition: 'default' })

async function valueOf(client: Client): Promise<string> {
  const row = await client.keyValue('default').get('key', patient)
  return Buffer.from(row?.value ?? []).toString()
}
