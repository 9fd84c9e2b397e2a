/** The requests that carry derived events to a sink. */
import type { Derived, DerivedEvent } from '../engine/outbox.js'
import type { Sink } from '../language/sink.js'

/** A derived event, or an alert that is still firing. */
export type Notice = Omit<Derived, 'sequence'>

/** One request to a sink. */
export interface Message {
  readonly url: string
  readonly type: string
  readonly body: string
  /** How many of the offered events it carries, from the first. */
  readonly count: number
}

/** What a message depends on beside its events. */
export interface MessageContext {
  readonly sink: Sink
  /** Whether the version of the sink was defined behind the feature gate. Older ones keep their attributes and labels. */
  readonly isGated: boolean
  /** Where this node answers, for links to the evidence. */
  readonly nodeUrl: string
  /** Null when the cluster has only one. */
  readonly partition: string | null
}

/** Packs the first event, and as many more as fit into `bytesMax`. */
export function pack(
  notices: readonly Notice[],
  context: MessageContext,
  { url, bytesMax }: { url: string; bytesMax: number },
): Message {
  const { sink, isGated } = context
  const encode = (notice: Notice): object => {
    if (sink.format === 'alertmanager') return toAlert(notice, context)
    return isGated ? toCloudEvent(notice.event) : notice.event
  }
  const items: string[] = []
  let bytes = 1
  for (const notice of sink.mode === 'structured' ? notices.slice(0, 1) : notices) {
    const item = JSON.stringify(encode(notice))
    bytes += Buffer.byteLength(item) + 1
    if (items.length > 0 && bytes > bytesMax) break
    items.push(item)
  }
  const count = items.length
  if (sink.mode === 'structured')
    return { url, type: 'application/cloudevents+json', body: items.join(), count }
  const body = `[${items.join()}]`
  return sink.format === 'alertmanager'
    ? { url: alertsUrl(url), type: 'application/json', body, count }
    : { url, type: 'application/cloudevents-batch+json', body, count }
}

/** CloudEvents 1.0 has no integer beyond 32 bits, wants an absolute URI in `dataschema`, and forbids an empty `subject`. */
export function toCloudEvent(event: DerivedEvent): object {
  const { dataschema, subject } = event
  const isName =
    typeof dataschema === 'string' && !/^[a-z][a-z\d+.-]*:[!#-;=?-~]+$/i.test(dataschema)
  return {
    ...event,
    ...(isName && { dataschema: `urn:ceptra:schema:${encodeURIComponent(dataschema)}` }),
    ...(subject === '' && { subject: undefined }),
    windowend: String(event.windowend),
  }
}

function alertsUrl(base: string): string {
  const url = new URL(base)
  url.pathname = url.pathname.replace(/(\/api\/v2\/alerts)?\/*$/, '/api/v2/alerts')
  return url.href
}

/** The form that Alertmanager's second API takes. It answers 400 to an odd name and to an alert that ends before it starts;
 *  `since` is the end of a pane, and may lie in the future. */
function toAlert(notice: Notice, context: MessageContext): object {
  const { event, since, annotations: own } = notice
  // A rule with labels or annotations repeats them in its data.
  const payload = Object.entries(event.data).filter(
    ([name]) => own === undefined || (name !== 'labels' && name !== 'annotations'),
  )
  const annotations = [...payload, ...Object.entries(own ?? {})].map(
    ([name, value]) =>
      [
        name.replaceAll(/^(?=\d|$)|\W/g, '_'),
        typeof value === 'string' ? value : JSON.stringify(value),
      ] as const,
  )
  return {
    labels: labelsOf(notice, context),
    annotations: Object.fromEntries(annotations),
    generatorURL: `${context.nodeUrl}/v1/why/${event.id}`,
    startsAt: new Date(Math.min(since, Date.parse(event.time))).toISOString(),
    ...(event.status === 'resolved' ? { endsAt: event.time } : {}),
  }
}

/** Alertmanager identifies an alert by its labels alone, so two alerts must never have the same. Each partition has its own
 *  alerts, and a lane's label whose name is taken gets the prefix `exported_`, as in Prometheus. */
function labelsOf(
  { event, labels: lane, bundle }: Notice,
  { isGated, partition }: MessageContext,
): Record<string, string> {
  const own = { alertname: event.rule, bundle }
  if (!isGated) return { ...lane, ...own }
  const labels = new Map(Object.entries(own))
  if (partition !== null) labels.set('ceptra_partition', partition)
  for (const [label, value] of Object.entries(lane)) {
    let name = label
    while (labels.has(name) || (name !== label && Object.hasOwn(lane, name)))
      name = `exported_${name}`
    labels.set(name, value)
  }
  return Object.fromEntries(labels)
}
