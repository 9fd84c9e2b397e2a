import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { diskTmpdir } from 'clustor/service'
import { until } from '../support/commands.js'
import { startDev } from '../support/dev.js'

test('the incident desk reads a log, and knows it still when its node is killed', async (t) => {
  const { caxton, nodes, stop } = await startDev()
  t.teardown(stop)
  const desk = async (): Promise<{ node: string; messages: number }> =>
    (await fetch(`${nodes[0]?.api}/v1/agents/desk`)).json() as ReturnType<typeof desk>

  t.regex(
    await caxton('send', 'intake', '--demo', '--conversation-id', 'log'),
    /1200 lines in 3 messages/,
  )
  await until(async () => (await desk()).messages === 3)
  const { node } = await desk()
  process.kill(nodes.find(({ name }) => name === node)?.pid ?? NaN, 'SIGKILL')

  t.regex(
    await caxton('ask', 'desk', 'what is broken?'),
    /in 1200 lines.*A disk is full \(critical\)/s,
  )
  t.regex(await caxton('trace', '--conversation-id', 'log'), /detect +desk +inform .* ok/)
})

test('caxton dev starts again on the data of an earlier run', async (t) => {
  const directory = await mkdtemp(path.join(diskTmpdir(), 'caxton-test-'))
  const first = await startDev('--data-dir', directory)
  await first.stop()

  const second = await startDev('--data-dir', directory, '--no-sample')
  t.teardown(() => second.stop().then(() => rm(directory, { recursive: true })))

  t.regex(await second.caxton('ask', 'desk', 'what is broken?'), /read no log yet/)
})
