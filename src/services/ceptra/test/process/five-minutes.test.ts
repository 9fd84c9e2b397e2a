import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import test from 'ava'
import { blocksIn, readPage } from '../support/pages.js'
import { run, startDev } from '../support/run.js'

/** The id of an alert depends on its place in the log. */
const alertId = /\b[0-9a-f]{16}\b/g

test('the README, as it is typed: one alert for a week of earthquakes, and the three events behind it', async (t) => {
  const page = readPage('README.md')
  const [first = '', ...blocks] = blocksIn(page)
  t.regex(first, /^npx ceptra dev +#/)
  const { server, child } = await startDev()
  const cwd = await mkdtemp(`${tmpdir()}/ceptra-readme-`)
  t.teardown(async () => {
    await Promise.all([child.kill('SIGTERM'), rm(cwd, { recursive: true })])
  })

  let printed = ''
  for (const block of blocks) {
    const script = block
      .replaceAll('npx ', '')
      .replaceAll('http://127.0.0.1:26020', server)
      .replace(alertId, printed.match(alertId)?.[0] ?? '')
    const { code, stdout, stderr } = await run(script, {
      cwd,
      env: { CEPTRA_CONTROL_PLANE_URL: server },
    })
    t.is(code, 0, stderr)
    printed += stdout
  }

  t.notRegex(await (await fetch(`${server}/readyz`)).text(), /watermark_stall/)
  const shown = blocksIn(page, '').join('').replace(alertId, '').replaceAll('…', '').split('\n')
  t.deepEqual(
    shown.filter((line) => !printed.includes(line)),
    [],
    printed,
  )
  t.regex(
    printed,
    /did not match[^]*1 alerts stay, 0 go, [1-9][^]*1707 events, 0 repeated[^]*"accepted":1/,
  )
})
