import test from 'ava'
import type { Reason } from 'clustor/admin'
import { readElections } from '../../boot/environment.js'
import { EngineMachine } from '../../partition/machine.js'
import { LocalNode } from '../support/local-node.js'
import { eventually, freePort, patientElections } from '../support/run.js'

test('why reports the divergence that a digest finds, and the procedure for a lost majority', async (t) => {
  const member = async () => {
    const port = await freePort()
    return { listen: `127.0.0.1:${port}`, clientListen: `127.0.0.1:${port + 1}` }
  }
  const members = { n1: await member(), n2: await member(), n3: await member() }
  const common = { members, ...readElections(patientElections) }
  const [first, second, third] = await Promise.all([
    LocalNode.start(t, { ...common, nodeId: 'n1' }),
    LocalNode.start(t, { ...common, nodeId: 'n2' }),
    LocalNode.start(t, { ...common, nodeId: 'n3' }),
  ])
  const { client } = first
  const reason = async (wanted: string): Promise<Reason | undefined> =>
    (await first.services.node.why.reasons()).find(({ code }) => code === wanted)
  await eventually(async () => Object.keys((await client.state()).nodes).length === 3)
  await freezeOneReplica(third)

  const { indexes } = await client.post<{ indexes: { p0: number } }>('/v1/digest')

  const digestOf = ({ services }: LocalNode) => services.partitions.get('p0').digestAt(indexes.p0)
  t.is(await digestOf(second), await digestOf(first))
  t.not(await digestOf(third), await digestOf(first))
  t.like(await reason('replicas-differ'), { subject: 'p0', evidence: { differing: ['n3'] } })

  await Promise.all([second.close(), third.close()])

  const steps = /leave n1 running, .*`bootstrapper plan spec.json --apply`/
  await eventually(async () => steps.test((await reason('quorum-lost'))?.help ?? ''))
})

/** Applies an entry that is not in the log. */
async function freezeOneReplica({ services }: LocalNode): Promise<void> {
  const read = services.node.partition('p0')?.readLocal((machine) => machine)
  if (!(read?.value instanceof EngineMachine)) throw new Error('p0 is not open')
  const { value: machine, appliedIndex: index } = read
  const payload = machine.stamp('freeze', JSON.stringify({ epoch: 1, routes: [] }))
  await machine.apply([{ index, payload }] as never)
}
