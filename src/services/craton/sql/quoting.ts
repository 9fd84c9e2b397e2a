export const quote = (name: string): string => `"${name.replaceAll('"', '""')}"`

export const quoteAll = (names: readonly string[]): string => names.map(quote).join(', ')

export function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`
}
