/** Keeps credentials that are written in a bundle out of the responses of the API. */
import { Field } from './fields.js'

const marker = 'REDACTED'
const secretParameter = /([?&][^=&#]*(?:auth|code|key|pass|secret|sig|token)[^=&#]*=)[^&#]+/gi
/** The password of a URL, or its user when there is no password. */
const userInfo = /^(https?:\/\/(?:[^/?#:]*:)?)[^/?#]+@/

/** A URL or header value in the text of a bundle. */
interface InlineValue {
  readonly field: Field
  readonly sink: string
  readonly redacted: string
  /** Equal in two versions only if the value goes to the same receiver, in the same place. */
  readonly identity: string
}

/** The text of a valid bundle without the values of headers, and without the credentials in URLs. */
export function redact(text: string): string {
  const values = inlineValuesOf(text).filter(({ field, redacted }) => field.text() !== redacted)
  return replace(text, values, ({ redacted }) => redacted)
}

/** Reverses `redact` in an edited copy, so that a downloaded bundle can be defined again.
 *  @param stored the text that the cluster has, or null.
 *  @throws BundleError for a redacted value that `stored` does not have for the same sink and URL. */
export function unredact(text: string, stored: string | null): string {
  if (!text.includes(marker)) return text
  if (stored !== null && redact(stored) === text) return stored
  const known = stored === null ? [] : inlineValuesOf(stored)
  const values = inlineValuesOf(text).filter(
    ({ field, redacted }) => field.text() === redacted && redacted.includes(marker),
  )
  return replace(text, values, ({ field, sink, identity }) => {
    const original = known.find((each) => each.identity === identity)
    if (original !== undefined) return original.field.text()
    return field.fail(
      `${field.name} of the sink ${sink} is ${marker}, and no stored version has it for this URL: write the value, or { file: NAME }`,
    )
  })
}

/** A warning for each sink that seems to have a credential in the text of the bundle. */
export function inlineSecretWarnings(text: string): string[] {
  return inlineValuesOf(text)
    .filter(({ field, redacted }) =>
      redacted === marker
        ? /auth|cookie|key|secret|token/i.test(field.name)
        : redacted !== field.text(),
    )
    .map(
      ({ field, sink }) =>
        `sink ${sink}: the credential in ${field.name} is stored in the log and its backups; use { file: NAME } instead`,
    )
}

const redactUrl = (url: string): string =>
  url.replace(userInfo, `$1${marker}@`).replace(secretParameter, `$1${marker}`)

function inlineValuesOf(text: string): InlineValue[] {
  const phases = Field.parse(text).get('workflow').get('phases').items()
  return phases
    .filter((phase) => phase.get('type').text() === 'sink.http')
    .flatMap((phase) => {
      const sink = phase.get('name').text()
      const options = phase.get('options')
      const url = options.get('url')
      const target = url.isMap ? url.get('file').text() : redactUrl(url.text())
      const value = (field: Field, place: string, redacted: string): InlineValue[] =>
        field.isMap
          ? []
          : [{ field, sink, redacted, identity: JSON.stringify([sink, target, place]) }]
      const headers = options.get('headers').entries()
      return [
        ...value(url, '', target),
        ...headers.flatMap(([name, field]) => value(field, name.toLowerCase(), marker)),
      ]
    })
}

/** Changes only the given scalars, so that comments and layout stay. */
function replace(
  text: string,
  values: readonly InlineValue[],
  replacementOf: (value: InlineValue) => string,
): string {
  let result = text
  for (const value of values.toSorted((a, b) => b.field.range[0] - a.field.range[0])) {
    const [start, end] = value.field.range
    // The range of a block scalar includes its last line break.
    const length = text.slice(start, end).trimEnd().length
    result =
      result.slice(0, start) + JSON.stringify(replacementOf(value)) + result.slice(start + length)
  }
  return result
}
