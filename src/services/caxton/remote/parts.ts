/** Converts between A2A parts and the content of caxton's messages, for the client and the server alike. */
import { Part } from '@a2a-js/sdk'
import { isListOf, isRecord, isText } from '../base/json.js'

/** Text parts become one text, and a single data part its JSON value. Anything else becomes `{ parts }`, in the JSON form of A2A 1.0. */
export function contentOfParts(parts: readonly Part[], separator: string): unknown {
  const contents = parts.map(({ content }) => content)
  if (contents.every((content) => content?.$case === 'text'))
    return contents.map(({ value }) => value).join(separator)
  const [only] = contents
  if (contents.length === 1 && only?.$case === 'data') return only.value
  return { parts: parts.map((part) => Part.toJSON(part)) }
}

/** The reverse. A receiver that does not accept JSON gets it as text. */
export function partsOfContent(
  content: unknown,
  { acceptsJson }: { readonly acceptsJson: boolean },
): Part[] {
  if (isParts(content)) return content.parts.map((part) => Part.fromJSON(part))
  if (acceptsJson && typeof content === 'object' && content !== null)
    return [Part.fromJSON({ data: content, mediaType: 'application/json' })]
  const text = isText(content) ? content : JSON.stringify(content)
  return [Part.fromJSON({ text, mediaType: 'text/plain' })]
}

export const includesJson = (modes: readonly string[]): boolean =>
  modes.some((mode) => /json|^data$|^(\*|application)\/\*$/.test(mode))

const partKeys = new Set(['text', 'data', 'url', 'raw', 'filename', 'mediaType', 'metadata'])

/** Strict, because a user's own `parts` must not lose a field on the way. */
function isParts(content: unknown): content is { readonly parts: readonly unknown[] } {
  const isPart = (part: unknown): boolean =>
    isRecord(part) &&
    Object.keys(part).every((key) => partKeys.has(key)) &&
    [part.text, part.url, part.raw].filter(isText).length + Number('data' in part) === 1
  return (
    isRecord(content) &&
    Object.keys(content).length === 1 &&
    Array.isArray(content.parts) &&
    content.parts.length > 0 &&
    isListOf(content.parts, isPart)
  )
}
