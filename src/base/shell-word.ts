/** Quotes text as one word of a POSIX shell, for commands that messages suggest. */
export const shellWord = (text: string): string =>
  /^[\w./:@+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
