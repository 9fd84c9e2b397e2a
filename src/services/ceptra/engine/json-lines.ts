/** JSON for a value that may exceed the longest string, 512 MiB. The first line is the value with its long lists emptied. Each further
 *  line has the path of such a list and some of its items, and an empty line is the end. */

type Path = readonly string[]

const inlineItemsMax = 64
const lineCharacters = 1024 * 1024

export function writeJsonLines(value: object): Buffer[] {
  const lines: Buffer[] = []
  const outline = JSON.stringify(withoutLongLists(value, [], lines))
  return [Buffer.from(`${outline}\n`), ...lines, Buffer.from('\n')]
}

/** Fills the lists of a value from the lines after its first. */
export function readLongLists(value: object, nextLine: () => string): void {
  for (let line = nextLine(); line !== ''; line = nextLine()) {
    const [path, ...items] = JSON.parse(line) as [Path, ...unknown[]]
    const list = path.reduce<unknown>(
      (outer, key) => (outer as Record<string, unknown>)[key],
      value,
    ) as unknown[]
    for (const item of items) list.push(item)
  }
}

function withoutLongLists(value: unknown, path: Path, lines: Buffer[]): unknown {
  if (typeof value !== 'object' || value === null) return value
  const inner = (item: unknown, key: string | number): unknown =>
    withoutLongLists(item, [...path, String(key)], lines)
  if (!Array.isArray(value))
    return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, inner(item, key)]))
  if (value.length <= inlineItemsMax) return value.map(inner)
  writeList(value, path, lines)
  return []
}

function writeList(list: readonly unknown[], path: Path, lines: Buffer[]): void {
  for (let next = 0; next < list.length;) {
    let line = JSON.stringify(path)
    do line += `,${JSON.stringify(list[next++] ?? null)}`
    while (next < list.length && line.length < lineCharacters)
    lines.push(Buffer.from(`[${line}]\n`))
  }
}
