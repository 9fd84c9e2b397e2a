/** A terminal executes control characters, so users' text is printed with JSON escapes such as `\u001b` in their place. */

const escaped = (control: string): string =>
  `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`

/** Escapes all control characters but tabs and line feeds. */
export const escapeControls = (text: string): string => text.replace(/(?![\t\n])\p{Cc}/gu, escaped)

/** Escapes all control characters and line separators, so that the text cannot forge a line or a column either. */
export const printable = (text: string): string => text.replace(/[\p{Cc}\u2028\u2029]/gu, escaped)
