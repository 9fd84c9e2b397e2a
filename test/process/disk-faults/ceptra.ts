import { call } from '../lifecycle/program.js'
import { ceptra } from '../lifecycle/programs.js'
import type { DiskScenario } from './matrix.js'

let retentionMs = 86_400_000

export const ceptraScenario: DiskScenario = {
  program: ceptra,
  variables: { CEPTRA_BACKUP_TO: 'n1/backup' },
  // The engine's own tests go through these one by one.
  groups: ['backup*', '*.write_probe', '*_control*', 'snapshots*', 'wal*', 'p0*'],
  sampleSize: 4,
  snapshots: 'snapshots',
  async exercise(node) {
    // Each node copies a changed retention to `settings.json`.
    retentionMs += 1
    await call(node, '/v1/settings', { log_retention_ms: retentionMs })
  },
  // The engine stops a replica whose own log has failed to sync.
  readsWhileFull: ({ call }) => call !== 'sync',
}
