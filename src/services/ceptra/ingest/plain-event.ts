/** Parsing a line twice, here and in the engine, would cost a quarter of the throughput. */

const ownId = /[{,]"id":"[^"]/
/** Milliseconds from 2001 to 2286, or UTC on a day that the month has for certain. */
const ownTime =
  /[{,]"time":(?:[1-9]\d{12}[,}]|"\d{4}-(?!02-(?:29|3)|\d\d-31)\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z")/
/** A `source` that is no string, or encoded data. */
const oddField = /"(?:source"(?!:")|data_base64")/
/** A number that a double may change. In a flat object it follows a colon, a comma or a bracket. */
const longNumber = /[:,[]\s*-?\d(?:[\d.]{15}|[\d.]*[eE])/

/** Whether the mapping, without options, is known to leave a line as it is. False says nothing. A test compares the two. */
export const isPlainEvent = (line: string): boolean =>
  ownId.test(line) &&
  ownTime.test(line) &&
  isFlat(line) &&
  !oddField.test(line) &&
  !longNumber.test(line)

/** Without nesting and escapes, every quoted name before a colon is a field of the record itself. */
const isFlat = (line: string): boolean =>
  line.startsWith('{') && !line.includes('{', 1) && !line.includes('\\')
