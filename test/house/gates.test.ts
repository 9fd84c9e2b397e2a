import test from 'ava'

import { gateTable } from '../../src/control-plane/gates.js'
import { readProjectFile } from './project.js'

test('docs/reference/feature-gates.md lists the gates of the code', (t) => {
  const rows = [
    ...readProjectFile('docs/reference/feature-gates.md').matchAll(/^\| `([^`]+)` \| (.*) \|$/gm),
  ]

  t.deepEqual(Object.fromEntries(rows.map(([, gate, what]) => [gate, what])), { ...gateTable })
})
