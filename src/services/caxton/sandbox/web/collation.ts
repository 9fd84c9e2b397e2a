/** The printable ASCII characters in the order of the default locale, without the capital letters. */
const alphabet = ' _-,;:!?.\'"()[]{}@*/\\&#%`^+<=>|~$0123456789abcdefghijklmnopqrstuvwxyz'
const printableAscii = /^[ -~]*$/

/** Compares two strings as ICU does for `en-US`. A sort makes many comparisons, and a call to the host costs several times as much.
 *  @returns null unless both are printable ASCII. */
export function compareAscii(left: string, right: string): number | null {
  if (left === right) return 0
  if (!printableAscii.test(left + right)) return null
  const leftLower = left.toLowerCase()
  const rightLower = right.toLowerCase()
  // Case only breaks a tie, and lower case comes first.
  if (leftLower === rightLower) return left > right ? -1 : 1
  let position = 0
  while (leftLower.charCodeAt(position) === rightLower.charCodeAt(position)) position++
  if (position === left.length) return -1
  if (position === right.length) return 1
  return alphabet.indexOf(leftLower.charAt(position)) <
    alphabet.indexOf(rightLower.charAt(position))
    ? -1
    : 1
}

/** Compares two strings by their first letters that differ in more than case and accents.
 *  @param weightOf gives the rank of a character, or null if it has none (../primary-weights.ts).
 *  @returns null if there are no such letters, or a character without a rank is involved. */
export function compareLetters(
  left: string,
  right: string,
  weightOf: (character: string) => number | null,
): number | null {
  // The end of a string sorts first.
  const weightAt = (text: string, at: number): number | null =>
    at < text.length ? weightOf(text.charAt(at)) : 0
  for (let at = 0; at < left.length || at < right.length; at++) {
    if (left.charCodeAt(at) === right.charCodeAt(at)) continue
    const leftWeight = weightAt(left, at)
    const rightWeight = weightAt(right, at)
    if (leftWeight === null || rightWeight === null) return null
    // A mark can make another letter of the one before it.
    if (weightAt(left, at + 1) === null || weightAt(right, at + 1) === null) return null
    if (leftWeight !== rightWeight) return leftWeight < rightWeight ? -1 : 1
  }
  return null
}
