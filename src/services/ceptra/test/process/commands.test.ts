import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import test from 'ava'
import { LocalNode } from '../support/local-node.js'
import { watchBundle } from '../support/logins.js'
import { run } from '../support/run.js'

const cwd = await mkdtemp(`${tmpdir()}/ceptra-commands-`)

const fromWindows = (text: string): string => `\ufeff${text.trim().replaceAll('\n', '\r\n')}`
const event = (id: string): string =>
  JSON.stringify({ id, time: '2024-01-01 12:00:00', user: 'eve', failed: true })
await writeFile(
  `${cwd}/watch.yaml`,
  fromWindows(
    watchBundle({ least: 2 }).replace(
      'user: labels.user',
      `$&, hour: 'timestamp(payload.time + ".000").getHours()'`,
    ),
  ),
)
await writeFile(
  `${cwd}/events.ndjson`,
  fromWindows([event('a'), '', '{"id":', event('b')].join('\n')),
)
test.after.always(() => rm(cwd, { recursive: true }))

test('a backtest prints lines of JSON, alike in every time zone, from files with BOM and CRLF', async (t) => {
  const command = 'ceptra backtest watch.yaml --events - --json < events.ndjson'

  const { stdout, stderr } = await run(command, { cwd, env: { TZ: 'Asia/Tokyo' } })

  t.like(JSON.parse(stdout), {
    rule: 'many_failures',
    status: 'firing',
    windowend: Date.UTC(2024, 0, 1, 12, 0, 14, 999),
    data: { user: 'eve', failures: 2, hour: 12 },
  })
  t.regex(stderr, /-:3: not JSON/)
})

test('load names the line that is refused, takes the others, and ends with 1', async (t) => {
  const env = { CEPTRA_CONTROL_PLANE_URL: (await LocalNode.start(t)).services.url }

  const { code, stdout, stderr } = await run(
    'ceptra define watch.yaml; ceptra load events.ndjson',
    { cwd, env },
  )

  t.regex(stdout, /2 accepted, 0 duplicates, 1 rejected; 1 alert/)
  t.regex(stderr, /events\.ndjson:3: not JSON/)
  t.is(code, 1)
})

const mistakes = [
  ['ceptra status --server localhost:26020', 1, /"localhost:26020" is not the address of a node/],
  ['ceptra status --server http://127.0.0.1:1', 1, /cannot reach .* `ceptra dev`/],
  ['ceptra load .', 1, /\. is a folder/],
  ['ceptra dev --partitions many', 1, /whole number from 1 to 64/],
  ['dr_cutover', 2, /Usage/],
  ['dr_cutover move', 2, /Usage/],
  ['dr_cutover validate none.json', 1, /^error: none.json/],
  ['bootstrapper pre-stop spec.json n1', 1, /SPEC POD LEADER EPOCH/],
  ['telemetry_guard', 2, /--catalog/],
  ['telemetry_guard --catalog none.json', 1, /none.json/],
  ['dr_cutover run watch.yaml', 1, /^error: watch.yaml cannot be read as JSON/],
  ['bootstrapper pre-stop spec.json n1 n1 soon', 1, /the epoch a whole number/],
] as const

for (const [command, code, message] of mistakes) {
  test(`${command} says what is wrong`, async (t) => {
    const outcome = await run(command, { cwd })

    t.regex(outcome.stderr, message)
    t.is(outcome.code, code)
  })
}
