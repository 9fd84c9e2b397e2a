import { format } from 'node:util'
import { escapeControls, printable } from '../base/control-characters.js'

/** Makes `console` escape control characters when it writes to a terminal. A pipe or a file still gets the exact text.
 *  Call it once, at the start of a program. */
export function escapeConsole(): void {
  for (const method of ['log', 'warn', 'error'] as const) {
    if (!(method === 'log' ? process.stdout : process.stderr).isTTY) continue
    const write = console[method].bind(console)
    console[method] = (...values: unknown[]): void => write(escapeControls(format(...values)))
  }
}

/** One field of a line of standard output. On a terminal, its tabs and line feeds are escaped too. */
export const outputField = (text: string): string => (process.stdout.isTTY ? printable(text) : text)
