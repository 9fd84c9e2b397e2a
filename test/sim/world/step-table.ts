/** Every kind of step: what runs it, and which settings it needs. */
import type { Step } from '../../campaign/plan.js'
import { operations } from '../../campaign/run-seed.js'
import type { StepKind } from '../../campaign/step-rules.js'
import type { FaultContext } from './fault-context.js'
import { failDisk, failPower, fillDisk, loseDataUnseen, restoreVolume } from './faults/disks.js'
import { dispute, disputeCauses } from './faults/disputes.js'
import { exportDatabases } from './faults/exports.js'
import { damageFile } from './faults/files.js'
import { retireKeys, rotateKeys } from './faults/keys.js'
import { checkLiveness } from './faults/liveness.js'
import {
  moveHastily,
  prune,
  rebuild,
  rejoin,
  repair,
  rollBackToTime,
  setAside,
  setOnlyCopyAside,
} from './faults/procedures.js'
import { rebalance } from './faults/rebalance.js'
import { sleepAndWake } from './faults/sleep.js'
import { failOver } from './faults/standby.js'
import { storm } from './faults/storm.js'
import { deploy, upgrade } from './faults/tenant-operations.js'
import { disturbUploads } from './faults/uploads.js'
import type { Trouble } from './faults/troubles.js'
import type { Setting } from './settings.js'

export interface StepRule {
  readonly run: (step: FaultContext) => Promise<void>
  /** It is drawn only with all of these settings. */
  readonly needs?: readonly Setting[]
  /** It is drawn only with none of these. */
  readonly excludes?: readonly Setting[]
  readonly variants?: readonly string[]
  /** The only variant that a cluster of one node allows. */
  readonly variantOfOneNode?: string
  /** Whether this step is applicable as the first of a seed; by default it is. */
  readonly appliesAtFirst?: (step: Step<string> & { readonly trouble: Trouble | null }) => boolean
  /** Whether a trouble may accompany it. */
  readonly isTroubled?: boolean
  /** It touches no node's files itself, so a lasting fault of a disk or a process may accompany it. */
  readonly isOnline?: boolean
  /** Whether it can aim at the typed partition. */
  readonly takesTyped?: boolean
  /** It abandons writes, refuses them or delays them for long, which the checks of transactions and watches do not model. */
  readonly stopsCoordination?: boolean
}

const online = { isOnline: true }
/** It takes a node or a copy away, or needs another one. */
const withPeers = { excludes: ['one node'] } as const

/** The operations of the campaign. `step-rules.ts` has their variants and preconditions. */
const operationRules: Record<StepKind, Omit<StepRule, 'run'>> = {
  // The clients have addresses for five members and a successor.
  join: { ...online, excludes: ['five nodes'], variantOfOneNode: 'direct' },
  replace: { ...online, variantOfOneNode: 'successor up' },
  remove: { ...online, ...withPeers },
  drain: { ...online, ...withPeers },
  readdress: online,
  rezone: online,
  create: { ...online, variantOfOneNode: '1 replica' },
  move: { ...online, ...withPeers },
  delete: online,
  undelete: online,
  snapshot: online,
  kill: online,
  pause: online,
  'expire-trash': {},
  'lose-disk': withPeers,
  'lose-partition': withPeers,
  forget: {},
  backup: { ...online, needs: ['backup'] },
  restore: { needs: ['backup'], stopsCoordination: true },
  rollback: { needs: ['backup'], stopsCoordination: true },
  force: { ...withPeers, stopsCoordination: true },
  freeze: { ...online, stopsCoordination: true },
}

/** The steps that a world adds to those of the campaign. */
const faultRules = {
  damage: {
    run: damageFile,
    variants: ['flip', 'flip', 'remove', 'revert'],
    appliesAtFirst: ({ variant }) => variant !== 'revert',
  },
  'full-disk': { run: fillDisk },
  'disk-errors': { run: failDisk, variants: ['writes', 'reads and writes'] },
  'power-failure': { run: failPower, variants: ['one node', 'all nodes'] },
  'volume-copy': {
    run: restoreVolume,
    ...withPeers,
    variants: ['old', 'recent', 'peers down'],
    stopsCoordination: true,
  },
  'unseen-loss': { run: loseDataUnseen, ...withPeers, variants: ['disk', 'partition'] },
  'hasty-moves': {
    run: moveHastily,
    ...withPeers,
    appliesAtFirst: ({ partition }) => partition !== 'default',
    stopsCoordination: true,
  },
  rebuild: { run: rebuild, ...withPeers, needs: ['plain machine'] },
  repair: { run: repair, ...online, isTroubled: true },
  'set-aside': { run: setAside, ...withPeers, isTroubled: true },
  'only-copy-aside': { run: setOnlyCopyAside, excludes: ['automatic rebalancing', 'one node'] },
  rejoin: { run: rejoin, ...withPeers, needs: ['backup'], isTroubled: true },
  'rollback-at': {
    run: rollBackToTime,
    appliesAtFirst: ({ trouble }) => trouble?.kind !== 'clock jump',
    ...online,
    needs: ['backup'],
    isTroubled: true,
    stopsCoordination: true,
  },
  dispute: {
    run: dispute,
    excludes: ['plain machine', 'one node'],
    variants: Object.keys(disputeCauses),
  },
  storm: { run: storm, ...withPeers, takesTyped: true },
  rebalance: { run: rebalance, ...withPeers, ...online, isTroubled: true },
  liveness: { run: checkLiveness, takesTyped: true, stopsCoordination: true },
  sleep: { run: sleepAndWake, needs: ['sleep'], variants: ['brief'], stopsCoordination: true },
  uploads: { run: disturbUploads, needs: ['backup'], variants: ['brief'], stopsCoordination: true },
  standby: {
    run: failOver,
    ...withPeers,
    needs: ['database'],
    variants: ['brief'],
    stopsCoordination: true,
  },
  prune: { run: prune, ...online, needs: ['backup'], isTroubled: true },
  export: { run: exportDatabases, ...online, needs: ['tenants'], isTroubled: true },
  'rotate-keys': { run: rotateKeys, needs: ['keys'], variants: ['calm', 'during a fault'] },
  'retire-keys': { run: retireKeys, needs: ['keys'], variants: ['in use', 'reencrypted'] },
  deploy: { run: deploy, ...online, needs: ['tenants'], isTroubled: true },
  upgrade: { run: upgrade, ...online, isTroubled: true },
} as const satisfies Record<string, StepRule>

export type FaultKind = keyof typeof faultRules
export type WorldStepKind = StepKind | FaultKind

export const faultKinds = Object.keys(faultRules) as FaultKind[]
export const worldStepKinds = [...(Object.keys(operations) as StepKind[]), ...faultKinds]

export const isFault = (kind: string): kind is FaultKind => Object.hasOwn(faultRules, kind)

export const ruleOf = (kind: WorldStepKind): StepRule =>
  isFault(kind) ? faultRules[kind] : { run: operations[kind], ...operationRules[kind] }

export function isPossibleWith(settings: readonly Setting[], kind: WorldStepKind): boolean {
  const { needs = [], excludes = [] } = ruleOf(kind)
  const has = (setting: Setting): boolean => settings.includes(setting)
  return needs.every(has) && !excludes.some(has)
}
