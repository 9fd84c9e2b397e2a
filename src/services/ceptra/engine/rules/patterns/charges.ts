/** What sequences charge to the budget for the values that they keep as JSON. */

/** A lane never drops a match for its size while it has no more than this many. */
export const keptCountMin = 100

/** Up to this length a text is charged for each copy, and for the objects that are parsed from it. The rest is mostly long strings. */
const headLength = 1_024

export const headOf = (text: string): number => Math.min(text.length, headLength)
export const tailOf = (text: string): number => text.length - headOf(text)
