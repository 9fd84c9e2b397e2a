import { Environment } from '@marcbachmann/cel-js'

/** The methods of a timestamp that take a time zone. */
export const zonedAccessors: readonly string[] = [
  'getFullYear',
  'getMonth',
  'getDate',
  'getDayOfMonth',
  'getDayOfWeek',
  'getDayOfYear',
  'getHours',
  'getMinutes',
  'getSeconds',
]

/** The function that is called in place of an accessor. */
export const zonedName = (accessor: string): string => `${accessor}InZone`

/** Registers accessors that also take an offset from UTC, such as `+02:00`, as CEL specifies. */
export function withTimeZones(environment: Environment): Environment {
  const plain = new Environment().registerVariable('time', 'dyn').registerVariable('zone', 'string')
  for (const accessor of zonedAccessors) {
    const inUtc = plain.parse(`time.${accessor}()`)
    const inNamedZone = plain.parse(`time.${accessor}(zone)`)
    environment.registerFunction(
      `google.protobuf.Timestamp.${zonedName(accessor)}(string): int`,
      (time: Date, zone: string): unknown => {
        const offsetMs = offsetOf(zone)
        if (offsetMs === null) return inNamedZone({ time, zone })
        return inUtc({ time: new Date(time.getTime() + offsetMs) })
      },
    )
  }
  return environment
}

/** The offset of a zone from UTC in milliseconds; null for a named zone.
 *  @throws for an offset in another form, which some versions of Node.js accept and others do not. */
export function offsetOf(zone: string): number | null {
  if (/^[a-z]/i.test(zone)) return null
  const [, sign, hours, minutes] = /^([+-]?)([01]?\d|2[0-3]):([0-5]\d)$/.exec(zone) ?? []
  if (hours === undefined) {
    throw new Error(`invalid time zone "${zone}": write an offset as +02:00, or a name`)
  }
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000
}
