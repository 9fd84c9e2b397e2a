import test from 'ava'
import type { LoadPoint, Sample } from '../../bench/cluster/figures.js'
import { summarize } from '../../bench/cluster/figures.js'

const point: LoadPoint = { load: 'put', clients: 4, rate: null }

const sampleOf = (system: string, round: number, operationsPerSecond: number): Sample => ({
  ...{ system, loader: '', point, round, operationsPerSecond, failed: 0, otherCores: 0 },
  ...{ p50Us: 1, p99Us: 1, p999Us: 1, serverCpuUs: 1, serverBytes: 1, megabytesPerSecond: 1 },
})

test('ratios compare slices of one round, and both ledger modes are compared with etcd', (t) => {
  const rates = { clustor: 200, 'etcd 3.4': 100, inline: 400 }
  const samples = [1, 10, 3].flatMap((speed, round) =>
    Object.entries(rates).map(([system, rate]) => sampleOf(system, round, speed * rate)),
  )

  const { ratios } = summarize(samples)

  t.deepEqual(
    ratios.map(({ system, against, operationsPerSecond }) => [
      system,
      against,
      operationsPerSecond,
    ]),
    [
      ['clustor', 'etcd 3.4', 2],
      ['inline', 'etcd 3.4', 4],
      ['clustor', 'inline', 0.5],
    ],
  )
})
