import type { NodeBug } from './planted-in-node.js'

/** Bugs that show only where a setting meets another one, or a kind of step. The seeds of `--swarm` that have both are searched. */
export const crossingBugs: readonly NodeBug[] = [
  {
    name: 'a replica stays stopped after its disk was read-only',
    settings: [],
    step: 'disk-errors',
    file: 'node/replicas/stop-causes.js',
    text: "ERR_READ_ONLY_FILESYSTEM: 'reopen',",
    replacement: '',
  },
  {
    name: 'a restored log does not reach walDir',
    settings: ['walDir'],
    step: 'restore',
    file: 'node/common/volumes.js',
    text: 'await copyDurably(directory, stage, parts);',
    replacement: 'await copyDurably(directory, stage, []);',
  },
  {
    name: 'a rollback of the running cluster reads its backup without the keys',
    settings: ['keys'],
    step: 'rollback-at',
    file: 'node/recovery/rollback.js',
    text: 'retainLogMs, keys: host.keys,',
    replacement: 'retainLogMs,',
  },
  {
    name: 'pruning examines an encrypted backup without the keys',
    settings: ['keys'],
    step: 'prune',
    file: 'node/recovery/prune-backup.js',
    text: 'keys: () => keys,',
    replacement: 'keys: () => undefined,',
  },
  {
    name: 'a rebalance ignores the partitions that sleep',
    settings: ['sleep'],
    step: 'rebalance',
    file: 'node/control/balance-survey.js',
    text: 'of host.sleepers.notes())',
    replacement: 'of [])',
  },
  {
    name: 'the keys of a sleeping log are not looked for in walDir',
    settings: ['sleep', 'keys', 'walDir'],
    file: 'node/partitions/sleeper-keys.js',
    text: 'current.walVolume ?? directory',
    replacement: 'directory',
  },
  {
    name: 'an encrypted partition keeps a descriptor each time it falls asleep',
    settings: ['sleep', 'keys'],
    file: 'node/partitions/sleeper-keys.js',
    text: '.finally(() => file.close())',
    replacement: '',
  },
]
