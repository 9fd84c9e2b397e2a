import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'

import { run, scratch } from './cluster.mjs'

const root = path.join(import.meta.dirname, '../..')

test('the program of the guide runs', async () => {
  const page = readFileSync(path.join(root, 'docs/guide/sql-libraries.md'), 'utf8')
  const [, program] = /```js\n([^]*?)```/.exec(page)
  const members = { n1: { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' } }
  const given = JSON.stringify({ nodeId: 'n1', dataDir: path.join(scratch, 'data'), members })
  const file = path.join(scratch, 'guide.mjs')
  mkdirSync(path.join(scratch, 'node_modules'), { recursive: true })
  symlinkSync(root, path.join(scratch, 'node_modules/clustor'))
  writeFileSync(
    file,
    `const { nodeId, dataDir, members } = ${given}\n${program}\nawait node.close()`,
  )

  assert.equal(await run(file, []), "[ { item: 'tea' } ]\n")
})
