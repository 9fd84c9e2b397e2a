import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { freePorts } from '../../src/cli/dev/free-ports.js'
import { packageRoot } from '../house/project.js'
import { emptyConsumer } from '../packaging/packed.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test("the last commit, installed from its git URL, runs the README's example and the command", async (t) => {
  t.timeout(1_200_000)
  const consumer = emptyConsumer(temporaryDirectory(t))
  const url = `git+${pathToFileURL(packageRoot).href}`

  const install = consumer.runWithCompiler('npm', 'install', url, '--prefer-offline')

  t.is(install.exitCode, 0, install.output)
  const readme = readFileSync(
    path.join(consumer.directory, 'node_modules/clustor/README.md'),
    'utf8',
  )
  const [, example = ''] = /```js\n([^]*?)```/.exec(readme) ?? []
  const ports = await freePorts(2)
  const program = example.replaceAll(/127\.0\.0\.1:\d+/g, () => `127.0.0.1:${ports.pop()}`)
  writeFileSync(path.join(consumer.directory, 'example.mjs'), program)
  t.regex(consumer.run('node', 'example.mjs').output, /made the total 5; read: 5/)
  const bench = consumer.run('node', 'node_modules/.bin/clustor', 'bench', 'fsync', '--seconds=1')
  t.regex(bench.output, /^Verdict: /m)
})
