/** Worker threads use this too, so it does not load the engine for `parseExactJson`, which keeps long numbers in the same way. */

/** An integer of 16 digits or more, or an exponent that may overflow. */
const mayBeRounded = /[\s:,[-]\d{16}|^\d{16}|\d[eE]\+?\d{3}/
const quoteOrLongNumber = /"|(?<![\d.eE+-])-?(?:\d{16,}|\d[\d.]*[eE]\+?\d{3,})(?![\d.eE])/g

/** Turns the integers of a JSON text that a double would round into strings of their digits. Invalid JSON stays invalid. */
export function quoteLongIntegers(json: string): string {
  if (!mayBeRounded.test(json)) return json
  const tokens = new RegExp(quoteOrLongNumber)
  let [result, copied] = ['', 0]
  for (let found = tokens.exec(json); found !== null; found = tokens.exec(json)) {
    const [token] = found
    if (token === '"') {
      tokens.lastIndex = endOfString(json, found.index) + 1
    } else if (isRounded(token) && json.slice(tokens.lastIndex).trimStart()[0] !== ':') {
      result += `${json.slice(copied, found.index)}"${token}"`
      copied = tokens.lastIndex
    }
  }
  return result + json.slice(copied)
}

const isRounded = (token: string): boolean =>
  /e/i.test(token)
    ? Math.abs(Number(token)) === Infinity
    : !/^-?0/.test(token) && String(Number(token)) !== token

function endOfString(json: string, start: number): number {
  for (let end = json.indexOf('"', start + 1); end >= 0; end = json.indexOf('"', end + 1)) {
    let before = end - 1
    while (json[before] === '\\') before -= 1
    if ((end - before) % 2 === 1) return end
  }
  return json.length
}
