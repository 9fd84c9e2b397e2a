/** Quotes text as one word of a POSIX shell or fish, for commands that messages suggest. Control characters become `?`, because a
 *  terminal executes them even within quotes. */
export function shellWord(text: string): string {
  if (/^[\w./:@+-]+$/.test(text)) return text
  // Within quotes, fish reads a backslash before a quote or another backslash as an escape.
  return `'${text.replace(/\p{Cc}/gu, '?').replace(/'|\\(?=['\\]|$)/g, "'\\$&'")}'`
}
