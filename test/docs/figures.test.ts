import test from 'ava'
import { missingFrom, readProjectFile } from '../house/project.js'

const numbersIn = (text: string): string[] => text.match(/\d+(?:,\d+)*(?:\.\d+)?/g) ?? []

test("the README's rates are those of the benchmark page", (t) => {
  const readme = readProjectFile('README.md')
  const [, performance = ''] = /^## Performance$([^]*?)^## /m.exec(readme) ?? []
  const mountRates = /commits \S+ times a second, against \S+/.exec(readme)?.[0] ?? ''
  const measured = numbersIn(readProjectFile('docs/reference/benchmarks.md'))

  t.true(numbersIn(performance).length > 20)
  t.is(numbersIn(mountRates).length, 2)
  t.deepEqual(missingFrom(numbersIn(performance + mountRates), measured), [])
})
