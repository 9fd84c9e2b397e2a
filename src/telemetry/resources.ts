/** Judges the use of a bounded resource by its row in resource-table.ts. */
import { formatBytes } from '../config/units.js'
import type { Facts } from './facts.js'
import { row } from './reason-row.js'
import { resourceTable } from './resource-table.js'
import type { ResourceRow, ResourceUse } from './resource-table.js'

/** The values of `clustor_resource_state`, in order. */
export const resourceLevels = ['ok', 'low', 'exhausted'] as const
type ResourceLevel = (typeof resourceLevels)[number]

const rowOf = ({ resource, texts }: ResourceUse): ResourceRow =>
  texts === undefined
    ? resourceTable[resource as keyof typeof resourceTable]
    : { ...texts, unit: 'count', lowAt: 0.8, exhaustedAt: 1 }

export function levelOf(use: ResourceUse): ResourceLevel {
  const { lowAt, exhaustedAt = Infinity } = rowOf(use)
  const share = use.limit === null ? 0 : use.used / use.limit
  if (use.refusal !== undefined || share >= exhaustedAt) return 'exhausted'
  return share >= lowAt ? 'low' : 'ok'
}

/** Whether somebody should act. */
export const isAlarming = (use: ResourceUse): boolean =>
  levelOf(use) === 'exhausted' || (levelOf(use) === 'low' && rowOf(use).fillsUp !== true)

/** `98 % of 256 MiB`. */
export function describeUse(use: ResourceUse): string {
  const { used, limit } = use
  if (limit === null) return String(used)
  const step = limit < 2 ** 24 ? 2 ** 10 : 2 ** 20
  const shown = rowOf(use).unit === 'bytes' ? formatBytes(Math.ceil(limit / step) * step) : limit
  return `${Math.floor((100 * used) / limit)} % of ${shown}`
}

/** `190 of 192 MiB of memory`. */
export function describeAmount({ resource, used, limit }: ResourceUse): string {
  const mebibytes = (bytes: number): number => Math.round(bytes / 2 ** 20)
  return `${mebibytes(used)} of ${mebibytes(limit ?? 0)} MiB of ${resource}`
}

export const helpOfResource = (use: ResourceUse): string => rowOf(use).help

/** The disk has rows of its own, `disk-space` and `disk-full`, which name the partitions. */
const atLevel =
  (level: ResourceLevel) =>
  ({ resources = [] }: Facts): { subject: string; evidence: ResourceUse }[] =>
    resources
      .filter((use) => use.resource !== 'disk' && levelOf(use) === level)
      .map((evidence) => ({ subject: evidence.resource, evidence }))

const nameOf = (use: ResourceUse, node: string): string =>
  `${rowOf(use).title} of ${use.partition === undefined ? node : `${use.partition} on ${node}`}`

/** A refusal is reported for some seconds, by when there may be room again. */
function describeExhaustion(use: ResourceUse, limit: number): string {
  const { lowAt, effect } = rowOf(use)
  return use.used / limit < lowAt
    ? `recently reached its limit, at which ${effect}; it is now at ${describeUse(use)}`
    : `is full (${describeUse(use)}): ${effect}`
}

const help = 'It depends on the [resource](#resources); `clustor why` prints it.'

/** The rows of the table in reasons.ts that are about the resources. */
export const resourceReasons = {
  'resource-exhausted': row<ResourceUse>({
    rank: 'fault',
    meaning: 'A bounded resource is at its limit, or has caused a refusal within the last 10 s.',
    check: null,
    errors: [],
    find: atLevel('exhausted'),
    sentence: (use, node) =>
      use.limit === null
        ? `${nameOf(use, node)} is failing, so ${rowOf(use).effect} (${use.used} so far): ${use.refusal}`
        : `${nameOf(use, node)} ${describeExhaustion(use, use.limit)}`,
    help,
    helpOf: (use) => rowOf(use).help,
  }),
  'resource-low': row<ResourceUse>({
    rank: (use) => (isAlarming(use) ? 'warning' : 'note'),
    canWait: true,
    meaning: 'A bounded resource is near its limit.',
    check: null,
    errors: [],
    find: atLevel('low'),
    sentence: (use, node) =>
      `${nameOf(use, node)} is at ${describeUse(use)}; at the limit, ${rowOf(use).effect}`,
    help,
    helpOf: (use) => rowOf(use).help,
  }),
} as const
