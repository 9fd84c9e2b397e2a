// The procedures of docs/disaster_recovery.md, each with the commands that stand there.
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { Cluster } from '../support/cluster.js'
import { failures, watchBundle } from '../support/logins.js'
import { eventually, packageFolder } from '../support/run.js'

const page = await readFile(`${packageFolder}docs/disaster_recovery.md`, 'utf8')

/** The blocks of code below a heading. */
function blocksOf(heading: string): string[] {
  const section = page.split('\n## ').find((text) => text.startsWith(heading)) ?? ''
  const blocks = [...section.matchAll(/```\w+\n([^`]+)```/g)].map(([, block = '']) => block)
  if (blocks.length === 0) throw new Error(`the page has no code below ${heading}`)
  return blocks
}

const [spec = '', plan = ''] = blocksOf('Files')
const ownNode = '--endpoints unix:$CEPTRA_DATA_DIR/admin.sock'
const twoPartitions = { CEPTRA_PARTITIONS: '2' }

/** The cluster `berlin` with a rule and nine failures of each of four users: the tenth makes an alert. */
async function loaded(t: Parameters<typeof Cluster.create>[0], count: number): Promise<Cluster> {
  const cluster = await Cluster.create(t, { name: 'berlin', count, env: twoPartitions })
  for (const name of cluster.names)
    Object.assign(cluster.env(name), { CEPTRA_BACKUP_TO: `${cluster.directory}/backup` })
  await cluster.startNodes(cluster.names)
  await cluster.whole()
  await cluster.client().define(watchBundle())
  await cluster.client().append(failures(9))
  await cluster.untilCaughtUp()
  return cluster
}

/** Turns over a byte of the first file below a folder that has the text, or in the middle of the first shipped piece of a log. */
async function damage(folder: string, text?: string): Promise<void> {
  for (const name of await readdir(folder, { recursive: true })) {
    const bytes = await readFile(path.join(folder, name)).catch(() => Buffer.alloc(0))
    const offset = text === undefined ? bytes.length >> 1 : bytes.indexOf(text)
    if (offset <= 0 || (text === undefined && !name.includes('log/'))) continue
    bytes.writeUInt8(bytes.readUInt8(offset) ^ 0xff, offset)
    return writeFile(path.join(folder, name), bytes)
  }
  throw new Error(`nothing to damage in ${folder}`)
}

test('cold start: a standalone node grows to three voters with its events, and is promoted', async (t) => {
  const cluster = await Cluster.create(t, { name: 'madrid', env: twoPartitions })
  await cluster.startNodes(['n1'], { peers: [] })
  await cluster.client('n1').append(failures(5))
  t.regex(await cluster.must('n1', 'bootstrapper pre-stop'), /leads nothing that another one could/)
  t.is(await cluster.kill('n1', 'SIGTERM'), 0)
  await cluster.startNodes(cluster.names)
  await cluster.write('spec.json', spec)
  await cluster.write('plan.json', plan)

  await eventually(async () => Object.keys((await cluster.client('n1').state()).nodes).length === 3)
  t.regex(await cluster.must('n1', 'bootstrapper plan spec.json'), /voters/)
  t.regex(await cluster.must('n1', 'bootstrapper pre-stop spec.json n1 n1 41'), /n2[^]*42/)
  t.regex(await cluster.must('n1', blocksOf('Cold start').join('')), /"reconciled_epoch": 2/)

  await cluster.untilCaughtUp()
  // A stall of the machine causes an election, after which the plan has to be applied again.
  const state = await eventually(async () => {
    const seen = await cluster.client('n1').state()
    if (seen.partitions.map(({ leader }) => leader).join() === 'n1,n2') return seen
    await cluster.must('n1', 'bootstrapper plan spec.json --apply')
    return null
  })
  t.is(state.control.epoch, 2)
  t.deepEqual(state.control.voters.toSorted(), ['n1', 'n2', 'n3'])
  t.is(await cluster.taken('n3'), 20)
  const handedOver = await eventually(async () => {
    await cluster.transfer('p1', 'n2')
    const output = await cluster.must('n2', 'bootstrapper pre-stop')
    return output.includes('p1') && output
  })
  t.regex(handedOver, /n[13] leads p1 now/)
  await cluster.write('spec.json', spec.replace('"cp_quorum": 3', '"cp_quorum": 1'))
  await cluster.must('n1', 'bootstrapper plan spec.json --apply')
  await eventually(async () => (await cluster.client('n1').state()).control.voters.join() === 'n1')
})

test('a lost volume, then a damaged log: the node gets everything back', async (t) => {
  const cluster = await loaded(t, 3)
  const [freeze = '', reseed = '', resume = ''] = blocksOf('PVC loss')

  for (const name of ['n1', 'n2'])
    await cluster.must(name, `clustor snapshot create --partition p0 ${ownNode}`)
  await cluster.kill('n3')
  await rm(`${cluster.directory}/n3`, { recursive: true })
  await cluster.must('n1', freeze)
  t.regex(await cluster.must('n3', reseed), /snapshot of entry[^]*nothing to seed: .* p1/)
  await cluster.startNodes(['n3'])
  t.regex(await cluster.must('n1', resume), /the plan is valid \(as is seen/)
  await cluster.whole()

  const [verify = '', converge = ''] = blocksOf('WAL corruption')
  await cluster.kill('n2', 'SIGTERM')
  await cluster.must('n2', verify)
  await damage(`${cluster.directory}/n2/wal`, '"failed"')
  t.not((await cluster.run('n2', verify)).code, 0)
  await cluster.startNodes(['n2'])
  t.regex(await cluster.must('n2', converge), /3 of 3 nodes are equal[^]*"reconciled_epoch": 2/)
  t.like(await cluster.client('n2').append(failures(1)), { fired: 4 })
})

test('a lost majority: the survivor is forced, stale senders are fenced, and an old node rejoins', async (t) => {
  const cluster = await loaded(t, 3)
  const client = cluster.client('n3')
  t.is(await cluster.taken('n3'), 36)
  await t.throwsAsync(client.post('/admin/force-recovery'), { message: /has a majority/ })
  await Promise.all([cluster.kill('n1'), cluster.kill('n2')])
  await cluster.write('spec.json', spec)
  await cluster.write('plan.json', plan)

  await eventually(async () => (await client.state()).reasons.includes('leader_unknown'))
  t.is((await fetch(`${cluster.url('n3')}/readyz`)).status, 503)
  t.regex(
    (await cluster.run('n3', 'dr_cutover run plan.json')).stderr,
    /no majority: `bootstrapper plan SPEC --apply`/,
  )
  t.regex(
    (await cluster.run('n3', 'bootstrapper plan spec.json --apply')).stderr,
    /calls n1 ready, and it does not answer/,
  )
  await cluster.write(
    'spec.json',
    spec
      .replace('"cp_quorum": 3', '"cp_quorum": 1')
      .replace('true', 'false')
      .replace('true', 'false'),
  )
  const { code, stderr } = await cluster.run('n3', blocksOf('Control-plane quorum loss').join(''))
  t.is(code, 0, stderr)
  t.regex(stderr, /forced a recovery on n3[^]*berlin is promoted at epoch 2/)

  const caughtUp = /p1: leader, led by n3, entry (\d+) of \1,/
  await eventually(async () => caughtUp.test(await cluster.must('n3', 'ceptra status')))

  const stale = { method: 'POST', body: '{"id":"old"}', headers: { 'routing-epoch': '1' } }
  t.like(await (await fetch(`${cluster.url('n3')}/append`, stale)).json(), {
    reason: 'PERMANENT_EPOCH',
  })
  t.like(await client.append(failures(1)), { fired: 4 })
  await client.define(watchBundle({ version: 2 }))
  await client.activate('watch')
  await cluster.startNodes(['n1'])
  await eventually(() => /partition p0 gets a new copy/.test(cluster.stderrOf('n1')))
  await eventually(async () => (await cluster.taken('n1')) === 40)
  await cluster.must('n3', `clustor nodes remove n2 ${ownNode}`)
})

test('another region takes over from what was shipped, and a damaged shipment is none', async (t) => {
  const berlin = await loaded(t, 1)
  const madrid = await Cluster.create(t, { name: 'madrid', count: 1, env: twoPartitions })
  const backup = `${berlin.directory}/backup`
  const [fence = '', restore = '', promote = ''] = blocksOf('Catastrophic recovery').map((block) =>
    block
      .replaceAll('https://madrid.example:26020', madrid.url())
      .replaceAll('/mnt/shipments', backup)
      .replaceAll('plan.json', `${berlin.directory}/plan.json`),
  )

  const [early] = (await berlin.client().append(failures(10, ['early']))).derived
  await berlin.must(
    'n1',
    `for p in p0 p1; do for what in snapshot backup; do clustor $what create --partition $p ${ownNode}; done; done`,
  )
  await berlin.must('n1', fence)
  t.log(await madrid.must('n1', `clustor backup verify ${backup}`))
  await madrid.must('n1', restore)
  await madrid.startNodes(['n1'], { peers: [] })
  t.like(
    await madrid.client().append(failures(1)),
    { accepted: 0 },
    'it is frozen as it was shipped',
  )
  await madrid.must('n1', promote)

  t.like(JSON.parse(await madrid.must('n1', 'cat report.json')), {
    fenced_groups: ['p0', 'p1'],
    reconciled_epoch: 2,
  })
  t.like(await berlin.client().append(failures(1)), { fired: 4 }, 'the windows have come along')
  t.deepEqual([await berlin.taken(), await madrid.taken()], [46, 50])
  t.like(await madrid.client().why(early?.id ?? ''), { confirmed: true, contributionCount: 10 })
  t.regex(
    (await berlin.run('n1', 'dr_cutover run plan.json --on-route "echo moved to"')).stderr,
    /moved to http:/,
  )
  await damage(`${backup}/berlin/p0`)
  t.regex(
    (await berlin.run('n1', 'dr_cutover validate plan.json')).stderr,
    /the log of p0 in .*backup/,
  )
  t.regex(await berlin.must('n1', 'dr_cutover plan --to madrid --route x'), /"verified": false/)
})
