import test from 'ava'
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
