import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { packageRoot } from '../house/project.js'
import { emptyConsumer } from '../packaging/packed.js'
import { startCounters } from '../support/readme-counter.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test('the last commit, installed from its git URL, runs the counter example and the command', async (t) => {
  t.timeout(1_200_000)
  const consumer = emptyConsumer(temporaryDirectory(t))
  const url = `git+${pathToFileURL(packageRoot).href}`

  const install = consumer.runWithCompiler('npm', 'install', url, '--prefer-offline')

  t.is(install.exitCode, 0, install.output)
  const example = readFileSync(
    path.join(consumer.directory, 'node_modules/clustor/docs/examples/counter.mjs'),
    'utf8',
  )
  writeFileSync(path.join(consumer.directory, 'example.mjs'), example)
  const counters = await startCounters(t, 'example.mjs', consumer.directory)
  for (const counter of counters) await counter.printed(/added 5 to make \d+/)
  for (const counter of counters) await counter.kill()
  const bench = consumer.run('node', 'node_modules/.bin/clustor', 'bench', 'fsync', '--seconds=1')
  t.regex(bench.output, /^Verdict: /m)
})
