import type { Key } from '../../server/config/config-keys.js'
import { configKeys } from '../../server/config/config-keys.js'

/** The reference of each section, as docs/configuration.md has it. */
export const configurationTables = (): string[] =>
  Object.entries(configKeys).map(([section, given]) => {
    const keys: Readonly<Record<string, Key<unknown>>> = given
    const rows = Object.entries(keys).map(
      ([name, key]) => `| \`${name}\` | ${show(key.default)} | ${key.expected} | ${key.meaning} |`,
    )
    return [
      `## ${section}`,
      '',
      '| Key | Default | Value | Meaning |',
      '|---|---|---|---|',
      ...rows,
    ].join('\n')
  })

function show(value: unknown): string {
  if (value === '' || (typeof value === 'object' && Object.keys(value ?? {}).length === 0))
    return ''
  return `\`${String(value)}\``
}
