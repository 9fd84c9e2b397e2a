import test from 'ava'

import { missingFrom } from '../house/project.js'
import { Api } from './api.js'
import { Build } from './build.js'
import { recordedList, releases } from './fixtures.js'
import { listFlags, listOptions } from './lists.js'

const build = new Build()
const api = new Api(build)
const flags = await listFlags(build)

for (const release of releases) {
  test(`every export, method and field of ${release} is still declared`, (t) => {
    t.deepEqual(
      recordedList(release, 'api.txt').filter((line) => !api.has(line)),
      [],
    )
  })

  test(`every value that ${release} exports can be imported`, async (t) => {
    const missing: string[] = []
    for (const line of recordedList(release, 'api.txt')) {
      const [entry = '', kind, name = ''] = line.split(' ')
      if (kind === 'value' && !(name in ((await import(entry)) as object))) missing.push(line)
    }

    t.deepEqual(missing, [])
  })

  test(`every option of ${release} is still accepted`, async (t) => {
    t.deepEqual(missingFrom(recordedList(release, 'options.txt'), await listOptions(build)), [])
  })

  test(`every command and flag of ${release} is still accepted`, (t) => {
    t.deepEqual(missingFrom(recordedList(release, 'flags.txt'), flags), [])
  })
}

test('an export or member that the build lacks is found missing', (t) => {
  const lines = ['clustor value NodeOptions', 'clustor Node.absent', 'clustor/absent type Node']

  t.deepEqual(
    lines.filter((line) => api.has(line)),
    [],
  )
})
