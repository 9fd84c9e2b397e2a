/** Ranks characters in the order of `en-US`, without regard to case and accents. With these ranks a sandbox compares most texts by
 *  itself (web/collation.ts). */

/** No character of these scripts combines with its neighbour in that order, except for marks, modifier letters and middle dots. */
const rankable =
  /^(?![\p{M}\p{Lm}\p{C}\u00b7\u0387])[\x20-\u052f\u05d0-\u05ea\u0620-\u064a\u1e00-\u20bf\u3041-\u3096\u30a1-\u30fa\u4e00-\u9fff\uac00-\ud7a3]$/u
/** It sorts after every other character. */
const highest = '\uffff'

let weights: ReadonlyMap<string, number> | undefined

/** @returns null for a character that is ignored, counts as several such as ß, or can combine with another. */
export function primaryWeightOf(character: unknown): number | null {
  weights ??= rankCharacters()
  return weights.get(String(character)) ?? null
}

function rankCharacters(): Map<string, number> {
  const { compare } = new Intl.Collator('en-US', { sensitivity: 'base' })
  const characters = Array.from({ length: 0x10000 }, (_, code) => String.fromCharCode(code))
    .filter((character) => rankable.test(character) && compare(character, '') > 0)
    .sort(compare)
  const ranks = new Map<string, number>()
  let previous: string | undefined
  let rank = 0
  for (const character of characters) {
    if (previous === undefined || compare(character, previous) !== 0) {
      // It begins like the previous one and goes on, so what follows that one decides their order.
      if (previous !== undefined && compare(character, previous + highest) < 0) continue
      previous = character
      rank += 1
    }
    ranks.set(character, rank)
  }
  return ranks
}
