import { ClustorError } from '../base/errors.js'

/** Splits a line into words as a shell does: quotes keep spaces, a backslash the character behind it.
 *  @throws ERR_INVALID_ARGUMENT when unclosed quote. */
export function wordsOf(line: string): readonly string[] {
  const words: string[] = []
  let rest = line.trimStart()
  while (rest !== '') {
    const [found = ''] = /^(?:[^\s"'\\]|\\[^]|"(?:[^"\\]|\\[^])*"|'[^']*')+/.exec(rest) ?? []
    if (found === '' || /^["']/.test(rest.slice(found.length))) {
      throw new ClustorError('ERR_INVALID_ARGUMENT', `unclosed quote: ${rest}`)
    }
    words.push(plain(found))
    rest = rest.slice(found.length).trimStart()
  }
  return words
}

const plain = (word: string): string =>
  word.replace(
    /'([^']*)'|"((?:[^"\\]|\\[^])*)"|\\([^])/g,
    (_, single?: string, double?: string, escaped?: string) =>
      single ?? double?.replace(/\\(["\\])/g, '$1') ?? escaped ?? '',
  )
