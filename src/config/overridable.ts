/** The settings that an override can change, and their values (docs/guide/overrides.md). */
import { ClustorError } from '../base/errors.js'
import { didYouMean } from '../base/near-miss.js'
import { optionTable } from './options.js'
import { formatOption, readOption } from './resolve.js'

const overridableOptions = [
  'durability',
  'admissionMs',
  'proposalQueueMax',
  'snapshotBytesPerSecondMax',
] as const

/** Those that are no options of a node, with their values. */
const otherSettings = {
  snapshots: ['enabled', 'paused'],
  logLevel: ['debug', 'info', 'warn', 'error'],
} as const

type OverridableOption = (typeof overridableOptions)[number]
export type OverrideName = OverridableOption | keyof typeof otherSettings
export type OverrideValue = string | number

export const overrideNames = [
  ...overridableOptions,
  ...Object.keys(otherSettings),
] as readonly OverrideName[]

const isOption = (name: string): name is OverridableOption =>
  overridableOptions.some((each) => each === name)

/** @throws ERR_INVALID_ARGUMENT listing the names. */
export function readOverrideName(name: string): OverrideName {
  const found = overrideNames.find((each) => each === name)
  if (found !== undefined) return found
  const message = `unknown override ${JSON.stringify(name)}; the names are ${overrideNames.join(', ')}${didYouMean(name, overrideNames)}`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { name } })
}

/** Reads a value as a configuration file would. @throws ERR_INVALID_ARGUMENT naming the valid values. */
export function readOverrideValue(name: OverrideName, value: unknown): OverrideValue {
  if (isOption(name)) return readOption(name, value, 'the override') as OverrideValue
  const found = otherSettings[name].find((each) => each === value)
  if (found !== undefined) return found
  const message = `${name} must be one of ${otherSettings[name].join(', ')}, not ${JSON.stringify(value)}`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { name } })
}

/** A value with its unit: `8 MiB`. */
export const formatOverrideValue = (name: string, value: OverrideValue): string =>
  isOption(name) ? formatOption(optionTable[name], value) : String(value)

/** Whether an override relaxes a safeguard. Such a one needs a break-glass certificate, and ends with the fallback to strict. */
export function isRisky(name: string, value: OverrideValue): boolean {
  if (name === 'durability') return value === 'group'
  if (name === 'admissionMs') return value === 0
  return name === 'proposalQueueMax' && Number(value) > optionTable.proposalQueueMax.default
}
