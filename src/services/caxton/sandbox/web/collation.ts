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
