import type { Bundle } from '../language/bundle.js'
import type { Rule } from '../language/rules.js'

/** A warning for each sequence that may alert more often in the new version, even if its text is the same. */
export function overlapWarnings(before: Bundle, after: Bundle): string[] {
  const endedOverlaps = ({ name }: Rule): boolean =>
    before.rules.some(
      (rule) => rule.name === name && rule.sequence !== null && !keepsOverlaps(rule),
    )
  return after.rules
    .filter((rule) => keepsOverlaps(rule) && endedOverlaps(rule))
    .map(
      ({ name }) =>
        `rule ${name}: version ${after.version} may alert more often than version ${before.version}, ` +
        'because a match no longer ends the unfinished matches that share no event with it; ' +
        'add hold for one alert per lane',
    )
}

const keepsOverlaps = ({ sequence }: Rule): boolean => sequence?.pattern?.keepsOverlaps === true
