/** The values that later conditions read of a run's events. They are kept as JSON, so runs with the same text cannot be told apart. */
import type { Path } from '../../../language/step-reads.js'
import type { LazyEvent } from '../../arrivals.js'
import { fieldsOf, withMaps } from '../../event.js'

/** A value of the variable `steps`: events, or parts of them, by the name of their step. */
export type StepValues = Readonly<Record<string, object>>

/** The fields to keep of an object. Null keeps all of it. */
export type Selection = ReadonlyMap<string, Selection> | null

/** @param depth how many names at the start of each path to skip. */
export function selectionOf(paths: readonly Path[], depth: number): Selection {
  if (paths.some(({ length }) => length <= depth)) return null
  const below = (name: string | undefined): Path[] => paths.filter((path) => path[depth] === name)
  const names = new Set(paths.map((path) => path[depth] ?? ''))
  return new Map([...names].map((name) => [name, selectionOf(below(name), depth + 1)]))
}

/** An event as expressions read it in `steps.NAME`. */
export const stepOf = ({ payload = null, headers, time }: LazyEvent): object => ({
  payload,
  headers,
  time: new Date(time),
})

/** Writes the selected parts of a value as JSON. Unlike `JSON.stringify`, it keeps -0 and infinite numbers. */
export function writeValues(value: unknown, selection: Selection): string {
  if (value instanceof Date) return String(value.getTime())
  if (Object.is(value, -0)) return '-0'
  if (value === Infinity || value === -Infinity) return value > 0 ? '1e999' : '-1e999'
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  if (Array.isArray(value)) return `[${value.map((item) => writeValues(item, null)).join()}]`
  const fields = fieldsOf(value)
  const members: string[] = []
  for (const name of selection?.keys() ?? Object.keys(fields)) {
    if (!Object.hasOwn(fields, name)) continue
    members.push(
      `${JSON.stringify(name)}:${writeValues(fields[name], selection?.get(name) ?? null)}`,
    )
  }
  return members.length === 0 ? '{}' : ['{', members.join(), '}'].join('')
}

/** Reads what `writeValues` made of the variable `steps`. */
export function readValues(text: string): StepValues {
  const parsed: unknown = JSON.parse(text)
  const steps = text.includes('constructor') ? withMaps(parsed) : parsed
  for (const step of Object.values(steps as Record<string, { time?: number | Date }>)) {
    if (step.time !== undefined) step.time = new Date(step.time)
  }
  return steps as StepValues
}
