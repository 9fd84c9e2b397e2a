/** An event can name members of its data that outlive the erasure of its stream. They are sealed a second time, without the stream's key. */
import { CratonError } from './errors.js'
import type { CloudEvent } from './event.js'

/** The CloudEvents attribute: paths in `data` such as `sum,order.total`, or `*` for all of it. */
const retainAttribute = 'cratonretain'

/** The name of an erased stream, which may be personal, gives way to this and the name that the log has for it. */
export const erasedPrefix = '$erased/'

/** What stands in the log for an event after its stream is erased; null if it retains nothing.
 *  `stream` is its name as the log knows it, and `order` the event's place in its append.
 *  @throws invalid_request for a path that the data lacks. */
export function retainedEvent(
  event: CloudEvent,
  {
    stream,
    newId,
    order,
  }: { readonly stream: string; readonly newId: () => string; readonly order: number },
): CloudEvent | null {
  const { [retainAttribute]: marks, specversion, type, time } = event
  if (marks === undefined) return null
  const invalid = (what: string): CratonError =>
    new CratonError('invalid_request', `event ${order + 1} has ${what}`, { event: order + 1 })
  if (typeof marks !== 'string')
    throw invalid(
      `a ${retainAttribute} that is not a string; write paths in data, such as "sum,to"`,
    )
  const paths = marks.trim() === '' ? [] : marks.split(',').map((path) => path.trim().split('.'))
  const missing = paths.find((path) => path.join() !== '*' && !hasPath(event.data, path))
  if (missing !== undefined)
    throw invalid(`no data.${missing.join('.')}, which its ${retainAttribute} names`)
  const data = paths.some((path) => path.join() === '*') ? event.data : pick(event.data, paths)
  const subject = erasedPrefix + stream
  // The id and the source may name a person too.
  const kept = { specversion, id: newId(), source: '/erased', type, subject, time }
  return paths.length === 0 || data === undefined ? kept : { ...kept, data }
}

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

function hasPath(value: unknown, [name, ...rest]: readonly string[]): boolean {
  if (name === undefined) return true
  if (Array.isArray(value)) return value.every((item) => hasPath(item, [name, ...rest]))
  return isRecord(value) && Object.hasOwn(value, name) && hasPath(value[name], rest)
}

/** A path goes through an array into each of its items. */
function pick(value: unknown, paths: readonly (readonly string[])[]): unknown {
  if (paths.some((path) => path.length === 0)) return value
  if (Array.isArray(value)) return value.map((item) => pick(item, paths))
  if (!isRecord(value)) return undefined
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, member]) => {
      const below = paths.filter(([first]) => first === name).map((path) => path.slice(1))
      return below.length === 0 ? [] : [[name, pick(member, below)]]
    }),
  )
}
