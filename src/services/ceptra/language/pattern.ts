// The version is pinned, because replicas and replays must agree on which patterns are valid. 2.14 refuses more than 250 nested
// groups and accepts `[[:]]`, so a newer one needs a feature gate.
import { RE2JS } from 're2js'

const patternsMax = 1_000
const patterns = new Map<string, RE2JS>()

/** Compiles a regular expression of RE2, whose time grows with the text alone.
 *  @throws when it is none. */
export function compilePattern(source: string): RE2JS {
  const known = patterns.get(source)
  if (known !== undefined) return known
  const pattern = RE2JS.compile(source)
  if (patterns.size >= patternsMax) patterns.clear()
  patterns.set(source, pattern)
  return pattern
}

/** Whether the pattern is found anywhere in the text. */
export const matchesPattern = (text: string, source: string): boolean =>
  compilePattern(source).matcher(text).find()

/** Whether the pattern is the whole text, as a matcher of Prometheus wants it. */
export const matchesWhole = (text: string, source: string): boolean =>
  compilePattern(source).matcher(text).matches()
