import test from 'ava'
import { breakGlassScopes } from '../../src/security/break-glass.js'
import { identityKinds } from '../../src/security/identity.js'
import { readProjectFile } from '../house/project.js'

/** What stands in the first column of the table that begins with a heading. */
function namesBelow(heading: string): string[] {
  const [, table = ''] = readProjectFile('docs/guide/security.md').split(`\n| \`${heading}\` |`)
  const [rows = ''] = table.split('\n\n')
  return [...rows.matchAll(/^\| `([A-Za-z]+)/gm)].map(([, name = '']) => name).sort()
}

test('docs/guide/security.md has each role and each scope of break-glass, and no other', (t) => {
  t.deepEqual(namesBelow('--as'), Object.keys(identityKinds).sort())
  t.deepEqual(namesBelow('--break-glass'), Object.keys(breakGlassScopes).sort())
})
