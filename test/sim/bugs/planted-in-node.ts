import type { WorldStep } from '../world/plan.js'
import type { Setting } from '../world/settings.js'
import { crossingBugs } from './planted-across-features.js'
import { livenessBugs } from './planted-against-liveness.js'
import { databaseBugs } from './planted-in-database.js'
import { loanBugs } from './planted-in-loans.js'
import { standbyBugs } from './planted-in-standby.js'
import type { PlantedBug } from './planted.js'

/** Bugs of `src/node` and of the fence, which only `npm run sim:world` runs. */
export interface NodeBug extends PlantedBug {
  /** The kind of step that can show it. Seeds are slow, so only those with such a step are searched. */
  readonly step?: WorldStep['kind']
  /** The seeds of `--swarm` that have these settings are searched instead. */
  readonly settings?: readonly Setting[]
  /** The step shows it so rarely that the seeds do nothing else. */
  readonly isRepeated?: boolean
  /** The storms that aim at a database, or the seeds of that step's own flag, are searched instead. */
  readonly needsDatabase?: boolean
}

export const nodeBugs: readonly NodeBug[] = [
  ...databaseBugs.map((bug) => ({ ...bug, step: 'storm' as const, needsDatabase: true })),
  ...livenessBugs.map((bug) => ({ ...bug, step: 'liveness' as const, needsDatabase: true })),
  ...crossingBugs.map((bug) => ({ ...bug, needsDatabase: true })),
  ...loanBugs.map((bug) => ({ ...bug, step: 'storm' as const })),
  ...standbyBugs.map((bug) => ({ ...bug, step: 'standby' as const, needsDatabase: true })),
  {
    name: 'a repeated rollback runs again on another node',
    step: 'rollback-at',
    isRepeated: true,
    file: 'node/recovery/rollback-claim.js',
    text: 'this.#notes = notes;',
    replacement: 'this.#notes = null;',
  },
  {
    name: 'an empty log votes in place of a lost one',
    step: 'unseen-loss',
    file: 'node/replicas/evidence.js',
    text: 'mustExist: !mayCreate,',
    replacement: 'mustExist: false,',
    also: ['this.#assertSameLog(replica, greeting);', 'this.#assertKnown(replica, known);'].map(
      (text) => ({ file: 'node/members/peer-register.js', text, replacement: '' }),
    ),
  },
  {
    name: 'a log is not checked against its anchor',
    step: 'volume-copy',
    file: 'node/replicas/evidence.js',
    text: '!isSame || holdsAnchor(entries, anchor)',
    replacement: 'true',
    // A leader's heartbeat would show the old copy too.
    also: [
      {
        file: 'node/replicas/stop-causes.js',
        text: "cause.invariant === 'R5'",
        replacement: 'false',
      },
    ],
  },
  {
    name: 'the last copy of a partition is deleted',
    step: 'only-copy-aside',
    file: 'node/replicas/copy-guard.js',
    text: 'async whyNeeded(copy) {',
    replacement: 'async whyNeeded(copy) { return null;',
  },
  {
    name: 'a node with an empty disk founds its cluster a second time',
    step: 'lose-disk',
    file: 'node/members/founding.js',
    text: 'if (first !== undefined) {',
    // It still joins a cluster that was founded with its own directory.
    replacement:
      'if (first !== undefined && (!mayFound || first.members.some((each) => each.directory === directory))) {',
  },
  {
    name: 'a learner is promoted before _control knows it as a holder',
    step: 'hasty-moves',
    isRepeated: true,
    file: 'node/members/membership-steward.js',
    text: 'await this.#ports.source().beforePromotion?.(status);',
    replacement: '',
  },
  {
    name: 'a copy is dropped before the others have stored that its removal is committed',
    step: 'hasty-moves',
    isRepeated: true,
    file: 'node/members/membership-steward.js',
    text: 'partition.closeSession(asIndex(0))',
    replacement: 'Promise.resolve()',
  },
  {
    name: 'two leaders upload their snapshots under one name',
    step: 'uploads',
    file: 'snapshot/backup/partition-backup.js',
    text: 'return `${this.#prefix}${directory}${hash}/${directory}`;',
    replacement: 'return this.#prefix + directory;',
  },
  {
    name: 'a restore takes the time at which a follower received an entry for that of its commit',
    step: 'uploads',
    file: 'node/recovery/dated-histories.js',
    text: 'isInconclusive ? undefined : notedMs',
    replacement: 'notedMs',
  },
  {
    name: 'a backup does not record the steps of its clock',
    step: 'uploads',
    file: 'replica/snapshots/backup-shipper.js',
    text: 'if (!backup.recordsClockSteps)',
    replacement: 'if (true)',
  },
  {
    name: 'a frozen partition takes writes',
    step: 'freeze',
    file: 'apply/fence.js',
    text: 'if (!isFrozen)',
    replacement: 'if (true)',
  },
]
