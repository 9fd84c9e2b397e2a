import type { Field } from './fields.js'

/** Where the derived events of a channel go. */
export interface Sink {
  readonly name: string
  readonly channel: string
  readonly format: 'cloudevents' | 'alertmanager'
  readonly url: string
}

/** Reads a phase of type `sink.http`. */
export function readSink(phase: Field): Sink {
  const options = phase.get('options').allow(['channel', 'format', 'url'])
  const format = options.get('format').textOr('cloudevents')
  if (format !== 'cloudevents' && format !== 'alertmanager') {
    return options.get('format').fail('format is cloudevents or alertmanager')
  }
  const url = options.get('url').text()
  if (!/^https?:\/\//.test(url) || !URL.canParse(url)) {
    options.get('url').fail('url must begin with http:// or https://')
  }
  return { name: phase.get('name').text(), channel: options.get('channel').text(), format, url }
}
