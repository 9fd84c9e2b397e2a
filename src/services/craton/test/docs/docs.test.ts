import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { configurationTables } from './configuration-tables.js'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const read = (file: string): string => readFileSync(path.join(root, file), 'utf8')
const rows = read('docs/guide.md')
  .split('\n')
  .flatMap((line) => {
    const cells = line.split(/(?<!\\)\|/).map((cell) => cell.trim())
    return /^\d+$/.test(cells[1] ?? '') ? [cells.slice(1, 5)] : []
  })

test('all 124 items of the guide are in the table, each with a place and a test that claims it', (t) => {
  t.deepEqual(
    rows.map(([number]) => Number(number)),
    Array.from({ length: 124 }, (_, index) => index + 1),
  )
  for (const [number, item = '', where = '', file = ''] of rows) {
    t.regex(where, /^(`craton-(server|admin|backup|restore)[^`]*`|\[.+\]\(.+\))$/, number)
    if (file === '`npm run test:deb -- craton`') t.regex(item, /systemctl|dpkg/)
    else if (file === '`safety-lifecycle` of clustor') t.regex(item, /procedure/)
    else t.true(itemsOf(file).includes(Number(number)), item)
  }
})

test('links of the table lead to a page and a heading', (t) => {
  for (const [, , where = ''] of rows) {
    const [, file, heading] = /\]\(([^)#]+)#?([^)]*)\)/.exec(where) ?? []
    if (file === undefined) continue
    t.true(existsSync(path.join(root, 'docs', file)), where)
    const headings = [...read(`docs/${file}`).matchAll(/^#+ (.+)$/gm)].map(([, title = '']) =>
      title
        .toLowerCase()
        .replace(/[^\w\s-]/g, '')
        .replace(/\s/g, '-'),
    )
    if (heading !== '') t.true(headings.includes(heading ?? ''), where)
  }
})

test('docs/configuration.md has the tables that the code makes', (t) => {
  for (const table of configurationTables())
    t.true(read('docs/configuration.md').includes(table), table)
})

/** The numbers at the ends of a file's titles, such as [5 8-10]. */
function itemsOf(file: string): number[] {
  const lists = read(`test/process/${file}.test.ts`).match(/(?<= \[)[\d -]+(?=\]')/g) ?? []
  return lists
    .flatMap((list) => list.split(' '))
    .flatMap((range) => {
      const [first = 0, last = first] = range.split('-').map(Number)
      return Array.from({ length: last - first + 1 }, (_, order) => first + order)
    })
}
