import type { PlantedBug } from './planted.js'

/** Bugs that lose nothing, but keep a healthy majority from making progress. Only the liveness phase finds them. */
export const livenessBugs: readonly PlantedBug[] = [
  {
    name: 'each slow turn restarts the election timer',
    file: 'replica/loop/loop.js',
    text: 'this.#core.expireLease();',
    replacement: 'this.#core.rearmElectionTimer();',
  },
  {
    name: 'a replica stays stopped after a failed sync',
    file: 'node/replicas/stop-causes.js',
    text: "ERR_LOG_POISONED: 'reopen',",
    replacement: '',
  },
  {
    name: 'a partition that cannot be opened fails the others',
    file: 'node/partitions/supervisor.js',
    text: 'spec.name === (name ?? spec.name)',
    replacement: 'true',
    also: [
      {
        file: 'node/control/directory-reconciler.js',
        text: 'name === (partition ?? name)',
        replacement: 'true',
      },
    ],
  },
  {
    name: 'a leader whose disk hangs keeps leading',
    file: 'replica/loop/replacement-decision.js',
    text: 'storeWaitMs >= syncStallMs',
    replacement: 'false',
  },
]
