import type { Bundle } from '../language/bundle.js'
import type { Derived } from './derived.js'
import type { Firing } from './pipeline.js'

/** The CloudEvent of a firing, with what explains it. */
export function describe(
  partition: string,
  { name, version, labels: names, dialect }: Bundle,
  firing: Firing,
): Omit<Derived, 'sequence'> {
  const { rule, status, id, time, windowEnd, values, at, since, readings, index, offset } = firing
  const { basis } = firing
  const lane = rule.by.map((label) => [label, values[names.indexOf(label)] ?? ''] as const)
  const labels = { ...Object.fromEntries(lane), ...firing.labels }
  const hasLabels = dialect.fleet === true && lane.length > 0
  const { data, annotations } = dataOf(firing, hasLabels || firing.annotations ? labels : null)
  return {
    bundle: name,
    channel: rule.channel,
    event: {
      specversion: '1.0',
      id,
      source: `/ceptra/${partition}/${name}`,
      type: `ceptra.${rule.name}`,
      time: new Date(time).toISOString(),
      datacontenttype: 'application/json',
      ...rule.attributes,
      rule: rule.name,
      defversion: version,
      status,
      windowend: windowEnd,
      data,
    },
    labels,
    ...(annotations && { annotations }),
    ...(basis && { basis }),
    at,
    since,
    readings,
    index,
    offset,
  }
}

/** Adds an alert's labels to its payload. A payload field named `labels` or `annotations` keeps its place. */
function dataOf(
  { data, annotations }: Firing,
  labels: Derived['labels'] | null,
): Pick<Firing, 'data' | 'annotations'> {
  if (labels === null) return { data }
  if (annotations !== undefined) return { data: { ...data, labels, annotations }, annotations }
  if ('labels' in data || 'annotations' in data) return { data: { lane: labels, ...data } }
  return { data: { ...data, labels }, annotations: {} }
}
