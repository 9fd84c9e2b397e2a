import { readdirSync } from 'node:fs'
import test from 'ava'
import type { ClusterReport } from '../../bench/cluster/run.js'
import { optionTable } from '../../src/config/options.js'
import { clustor } from '../cluster/command.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const brief = ['bench', 'cluster', '--rounds=1', '--seconds=1', '--warm-up=1', '--json']

test('bench cluster measures every load with TLS and encryption, and node defaults', async (t) => {
  const directory = temporaryDirectory(t)

  const { code, stdout, stderr } = await clustor([
    ...brief,
    ...['--load=put,get,propose', '--clients=8', '--tls', '--aead', `--dir=${directory}`],
  ])

  t.is(code, 0, stderr)
  const { figures, settings } = JSON.parse(stdout) as ClusterReport
  t.deepEqual(
    figures.map(({ load, clients, failed }) => [load, clients, failed]),
    ['put', 'get', 'propose'].map((load) => [load, 8, 0]),
  )
  t.true(figures.every((row) => row.operationsPerSecond.median > 0 && row.p999Us.median > 0))
  t.deepEqual(figures[0]?.putsPerSecond, figures[0]?.operationsPerSecond)
  t.true(settings.nodeFlags.includes(`--durability=${optionTable.durability.default}`))
  t.deepEqual(readdirSync(directory), [])
})

test('bench cluster reports the volume and the collections of large writes in a host', async (t) => {
  const { code, stdout, stderr } = await clustor([
    ...brief,
    ...['--load=propose', '--clients=4', '--payload=64KiB', '--borrow', '--host-heap=30MB'],
    `--dir=${temporaryDirectory(t)}`,
  ])

  t.is(code, 0, stderr)
  const [row] = (JSON.parse(stdout) as ClusterReport).figures
  const megabytes = ((row?.operationsPerSecond.median ?? NaN) * 65_536) / 1e6
  t.true(Math.abs((row?.megabytesPerSecond.median ?? NaN) - megabytes) < 1e-6)
  t.is(row?.loader, 'partition.propose with borrowsPayloads')
  t.true(row?.fullCollectionsPerGib !== undefined && row.loopDelayMaxUs !== undefined)
})

const refusals = [
  [['--borrow'], 'needs --load propose'],
  [['--host-heap=1GB'], 'needs --load propose or command'],
  [['--load=scan'], '"scan" is not one of put, insert, get, propose'],
  [['--against=plain'], 'needs --tls, --aead or --keys'],
  [['--against=etcd', '--load=propose'], 'etcd is measured with no other load'],
  [['--against=inline', '--ledger=inline'], 'needs another --ledger'],
  [['--payload=2MiB'], 'exceeds the largest value'],
] as const

for (const [flags, reason] of refusals) {
  test(`bench cluster refuses ${flags.join(' ')}`, async (t) => {
    const { code, stderr } = await clustor([...brief, ...flags])

    t.is(code, 2)
    t.true(stderr.includes(reason), stderr)
  })
}
