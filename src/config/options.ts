import type { ChoiceRow, NumberRow, SwitchRow } from './option-rows.js'
import { clientRows } from './options/client.js'
import { logRows } from './options/log.js'
import { nodeRows } from './options/node.js'
import { raftRows } from './options/raft.js'
import { retiredRows } from './options/retired.js'
import { sessionRows } from './options/sessions.js'
import { snapshotRows } from './options/snapshots.js'
import { transportRows } from './options/transport.js'

/** Every option of clustor, once: name, unit, default, bounds, meaning. The same names are used in the configuration file,
 *  in JavaScript, as flags (`--segment-bytes`) and in the environment (`CLUSTOR_SEGMENT_BYTES`). */
export const optionTable = {
  ...logRows,
  ...raftRows,
  ...transportRows,
  ...clientRows,
  ...sessionRows,
  ...snapshotRows,
  ...nodeRows,
} as const satisfies Record<string, NumberRow | ChoiceRow | SwitchRow>

/** The name of an option. */
export type OptionName = keyof typeof optionTable
/** The room an option belongs to. */
export type OptionGroup = (typeof optionTable)[OptionName]['group']

type ValueOf<Row> =
  Row extends ChoiceRow<infer Choice> ? Choice : Row extends SwitchRow ? boolean : number

/** All options with their values. Durations are milliseconds, sizes bytes. */
export type Options = { readonly [Name in OptionName]: ValueOf<(typeof optionTable)[Name]> }

type NamesOf<Group extends OptionGroup> = {
  [Name in OptionName]: (typeof optionTable)[Name]['group'] extends Group ? Name : never
}[OptionName]

/** The options of one group, or of a union of groups. */
export type OptionsOf<Group extends OptionGroup> = Pick<Options, NamesOf<Group>>

/** The names of all options, in the order of the table. */
export const optionNames = Object.keys(optionTable) as OptionName[]

/** The name of an option that is accepted with a warning and has no effect. */
export type RetiredName = keyof typeof retiredRows

/** The retired options of some groups, so that programs which still set them compile. */
export type RetiredOptions<Group extends OptionGroup = OptionGroup> = {
  readonly [
    Name in RetiredName as (typeof retiredRows)[Name]['group'] extends Group ? Name : never
  ]?: number | undefined
}

/** The names of all retired options. */
export const retiredNames = Object.keys(retiredRows) as RetiredName[]
