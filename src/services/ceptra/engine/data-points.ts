/** What an `isolated` version reads from events that came as OTLP. */
import type { Event } from './event.js'
import { fieldsOf } from './event.js'
import { derivedId } from './hash.js'

export interface DataPoint {
  /** A hash of its resource, scope, name and attributes. */
  readonly series: string
  /** When its cumulative value was zero, if that is known. */
  readonly startMs: number | undefined
  /** Its start time by its sender's clock. Points with different ones belong to different runs of the series. */
  readonly run: number | undefined
  /** The canonical text of its resource, and of the name of its scope. */
  readonly resource: string
  readonly scope: string
  readonly isDelta: boolean
  /** The time of its resource's previous export, once `ExportHistory` has found it. */
  previousExportMs: number | undefined
}

const identityFields = [
  'resource',
  'scope',
  'scope_version',
  'scope_attributes',
  'name',
  'attributes',
]
/** The attributes of a resource that distinguish the processes behind one `source`. */
const processAttributes = ['k8s.pod.name', 'process.pid']

/** The attribute of an event that only ends its series. No source takes such an event. */
export const staleAttribute = 'ceptrastale'

export const isStaleMarker = ({ headers }: Pick<Event, 'headers'>): boolean =>
  (headers as Readonly<Record<string, unknown>> | null)?.[staleAttribute] === true

/** @returns null for any other event. */
export function dataPointOf({ headers, payload, aheadMs }: Event): DataPoint | null {
  if (membersOf(headers)['type'] !== 'otlp.metric') return null
  const fields = membersOf(payload)
  const { start_time: startMs, temporality, type } = fields
  const isDelta = temporality === 'delta'
  // The start time of a wrong clock cannot be placed among the times of arrival.
  const hasStart =
    typeof startMs === 'number' && !isDelta && type !== 'gauge' && aheadMs === undefined
  const identity = identityFields.map((name) => canonicalText(fields[name]))
  const [resource = '', scope = ''] = identity
  return {
    series: derivedId([`[${identity.join()}]`]),
    run: Number.isFinite(startMs) && !isDelta ? Math.trunc(Number(startMs)) : undefined,
    resource,
    scope,
    previousExportMs: undefined,
    startMs: hasStart ? Math.trunc(startMs) : undefined,
    isDelta,
  }
}

/** The `source` of an event, with its pod and process if it came as OTLP: each process exports at its own pace. */
export function processOf({ source, headers, payload }: Event): string {
  const { type } = membersOf(headers)
  if (type !== 'otlp.metric' && type !== 'otlp.log') return source
  const resource = membersOf(membersOf(payload)['resource'])
  const names = processAttributes
    .map((name) => resource[name])
    .filter((name) => typeof name === 'string' || typeof name === 'number')
  return [source, ...names].join('/')
}

const membersOf = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null ? fieldsOf(value) : {}

/** JSON with sorted keys, because the order of attributes has no meaning. */
function canonicalText(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value ?? null)
  if (Array.isArray(value)) return `[${value.map(canonicalText).join()}]`
  const fields = fieldsOf(value)
  const members = Object.keys(fields)
    .sort()
    .map((name) => `${JSON.stringify(name)}:${canonicalText(fields[name])}`)
  return `{${members.join()}}`
}
