import test from 'ava'
import * as log from '../../src/log.js'
import { importScript } from './project.js'

const { apiPages } = (await importScript('api-reference.mjs')) as {
  readonly apiPages: () => Map<string, string>
}
const pages = apiPages()
const pageOf = (entry: string): string => pages.get(`docs/reference/api/${entry}.md`) ?? ''

test("an entry's page links every value that the entry exports", (t) => {
  t.deepEqual(
    Object.keys(log).filter((name) => !pageOf('log').includes(`[${name}](`)),
    [],
  )
})

test('a method has its signature and errors, and an option its type', (t) => {
  t.regex(pageOf('clustor'), /#### Node\.open method\n\n```ts\nstatic open\([^#]*Throws: `ERR_/)
  t.regex(pageOf('log'), /^\| `startIndex\?` \| `number` \| \w/m)
})

test('the main exports come first with their example, and recovery tools have their own page', (t) => {
  t.regex(
    pageOf('clustor'),
    /## Main exports\n\n### defineMachine function[^#]*```js\n[^#]*defineMachine\(/,
  )
  t.regex(pageOf('recovery'), /### forceRecovery function/)
  t.notRegex(pageOf('clustor'), /### forceRecovery function/)
})

test('Partition has its public methods, and the class behind it stays hidden', (t) => {
  t.regex(pageOf('clustor'), /#### Partition\.propose method/)
  t.notRegex(pageOf('clustor'), /### Replica class|Partition\.campaign|#private|Node constructor/)
})
