import { readFileSync } from 'node:fs'
import test from 'ava'
import { errorCodes } from '../base/error-codes.js'

test('docs/errors.md lists every error code once, and no other', (t) => {
  const page = readFileSync(new URL('../../docs/errors.md', import.meta.url), 'utf8')
  const documented = page.match(/(?<=^\| `)[^`]+/gm) ?? []

  t.deepEqual([...documented].sort(), [...errorCodes].sort())
})
