import test from 'ava'
import { importScript, readProjectFile } from './project.js'

const { tables, withTable } = (await importScript('management-tables.mjs')) as {
  readonly tables: object
  readonly withTable: (page: string) => string
}

for (const page of Object.keys(tables)) {
  test(`${page} matches the code: \`npm run fix\` writes its table`, (t) => {
    t.is(readProjectFile(page), withTable(page))
  })
}
