import test from 'ava'
import { missingFrom, projectFiles, readProjectFile } from './project.js'

const sources = projectFiles(['src', 'native'], ['.ts', '.cc', '.h']).filter(
  (file) => !file.startsWith('native/test'),
)

/** Rows `| R3 | rule | ... |` of docs/reference/invariants.md. */
function documentedInvariants(): string[] {
  return [
    ...readProjectFile('docs/reference/invariants.md').matchAll(/^\| \**([A-Z]\d{1,2})\** \|/gm),
  ].map(([, id = '']) => id)
}

/** Numbers asserted by `invariant(condition, 'R3', ...)`, `new InvariantError('R3', ...)` and `INVARIANT(W2, ...)`. */
function assertedInvariants(): string[] {
  return sources
    .map(readProjectFile)
    .flatMap((text) => [
      ...text.matchAll(/\binvariant\((?:[^;]*?),\s*'([A-Z]\d{1,2})'/g),
      ...text.matchAll(/\bInvariantError\('([A-Z]\d{1,2})'/g),
      ...text.matchAll(/\bINVARIANT\(\s*"?([A-Z]\d{1,2})"?,/g),
    ])
    .map(([, id = '']) => id)
}

test('every invariant that the code asserts is stated in docs/reference/invariants.md', (t) => {
  t.deepEqual(missingFrom(assertedInvariants(), documentedInvariants()), [])
})

test('every invariant of docs/reference/invariants.md is asserted in code', (t) => {
  t.deepEqual(missingFrom(documentedInvariants(), assertedInvariants()), [])
})
