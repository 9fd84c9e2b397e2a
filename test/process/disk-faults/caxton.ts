import { call } from '../lifecycle/program.js'
import { caxton } from '../lifecycle/programs.js'
import type { DiskScenario } from './matrix.js'

const concerns = (file: string | null, prefix: string): boolean => file?.startsWith(prefix) ?? true

/** The outbox takes messages only without a majority, so disk-faults-caxton-reports.test.ts fails its writes. */
export const caxtonScenario: DiskScenario = {
  program: caxton,
  groups: [
    'backups/*',
    'trace/*',
    'emergency-*',
    'outbox*',
    // The engine's own tests go through these one by one.
    'raft/_control*',
    'raft/caxton/snapshots*',
    'raft/caxton/wal*',
    'raft*',
  ],
  sampleSize: 4,
  snapshots: 'raft/caxton/snapshots',
  async exercise(node, file) {
    if (concerns(file, 'backups')) await call(node, '/v1/backups', { destination: 'n1/backups' })
    if (concerns(file, 'emergency')) {
      await call(node, '/v1/emergency/stop', {}).finally(() =>
        call(node, '/v1/emergency/resume', {}),
      )
    }
  },
}
