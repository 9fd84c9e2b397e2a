import { describeScope } from '../base/override-scope.js'
import { formatOverrideValue, isRisky } from '../config/overridable.js'
import type { OverrideFacts } from './facts.js'
import { row, when } from './reason-row.js'

const flagsOf = ({ node, partition }: OverrideFacts): string =>
  (node === null ? '' : ` --node ${node}`) + (partition === null ? '' : ` --partition ${partition}`)

export const clearCommand = (override: OverrideFacts): string =>
  `clustor override clear ${override.name}${flagsOf(override)}`

const endOf = ({ untilMs }: OverrideFacts): string =>
  untilMs === null ? 'that node restarts' : new Date(untilMs).toISOString()

/** The rows of the table in reasons.ts that are about run-time settings. */
export const overrideReasons = {
  'control-plane-expired': row({
    meaning:
      "A node's copy of `_control` is `Expired`, so it has [fallen back to strict](../guide/overrides.md#fallback-to-strict).",
    check: null,
    errors: [],
    find: ({ isControlExpired = false, node }) => when(isControlExpired, node, {}),
    sentence: (_, node) =>
      `${node} has fallen back to strict because its copy of the control plane has expired: it ignores risky overrides, serves no lease reads and syncs every write separately`,
    help: 'This ends when a majority of the voters of `_control` is running again: `clustor status`.',
  }),
  'override-active': row<OverrideFacts>({
    meaning: 'An [override](../guide/overrides.md) changes a run-time setting.',
    check: null,
    errors: [],
    rank: ({ name, value }) => (isRisky(name, value) ? 'warning' : 'note'),
    canWait: true,
    find: ({ overrides = [] }) =>
      overrides.map((evidence) => ({
        subject: `${evidence.name} ${describeScope(evidence)}`,
        evidence,
      })),
    sentence: (override) =>
      `${override.name} is overridden to ${formatOverrideValue(override.name, override.value)} ${describeScope(override)} until ${endOf(override)}, by ${override.author}: ${override.reason}`,
    help: '`clustor override list` shows all overrides, and `clustor override clear` ends one.',
    helpOf: (override) => `To end it now: \`${clearCommand(override)}\`.`,
  }),
}
