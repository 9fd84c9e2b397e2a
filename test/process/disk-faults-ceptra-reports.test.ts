import { until } from '../../src/testing.js'
import { testNeeding } from '../support/needs.js'
import { FaultyCluster } from './disk-faults/faulty-cluster.js'
import { hasFaultyDisk, needsOfFaultyDisk } from './disk-faults/faulty-disk.js'
import { addressOf } from './lifecycle/program.js'
import { ceptra } from './lifecycle/programs.js'

const ioError = /Input\/output error/

testNeeding(
  needsOfFaultyDisk,
  hasFaultyDisk,
  'ceptra reports the error while its log cannot be synced, and then takes events again',
  async (t) => {
    const faulty = await FaultyCluster.start(t, ceptra, 1)
    faulty.disk.arm({ file: 'wal/p0*', call: 'sync', error: 'EIO-lasting' })
    const writing = faulty.write()
    await until(async () => {
      const response = await fetch(`http://${addressOf(faulty.victim)}/readyz`)
      return ioError.test(await response.text()) && response.status === 503
    })
    await faulty.cluster.untilPrints('n1', 'why', ioError)

    faulty.disk.heal()
    await writing
    t.deepEqual(await faulty.cluster.surplus(), [0])
  },
)
