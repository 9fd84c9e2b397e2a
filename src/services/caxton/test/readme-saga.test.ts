import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { diskTmpdir } from 'clustor/service'
import { startHarness } from '../index.js'
import { blocksOf } from './support/pages.js'

const dayMs = 86_400_000

test("the README's saga outlasts a deployment and a kill, and compensates unless it is approved", async (t) => {
  const folder = await mkdtemp(path.join(diskTmpdir(), 'caxton-saga-'))
  const requests: { line: string; key: string | null }[] = []
  const harness = await startHarness({
    timeoutMs: 120_000,
    fetch: async (request) => {
      const { trip } = (await request.json()) as { trip: string }
      const line = `${trip} ${new URL(request.url).pathname}`
      const isFirst = requests.every((each) => each.line !== line)
      requests.push({ line, key: request.headers.get('idempotency-key') })
      if (line === 'ada /charges' && isFirst) await harness.restart()
      return Response.json({ id: `${trip}-1` }, { status: line === 'dan /charges' ? 402 : 200 })
    },
  })
  t.teardown(() => harness.close().then(() => rm(folder, { recursive: true })))
  const file = path.join(folder, 'trip.js')
  const source = blocksOf('README.md').find(({ text }) => text.startsWith('// trip/trip.js'))
  await writeFile(file, source?.text ?? '')
  const deploy = (host: string): Promise<void> =>
    harness.deploy(file, { hosts: ['travel.test', host], env: { TRAVEL_URL: `https://${host}` } })
  await deploy('travel.test')
  const trips = ['ada', 'bob', 'cy', 'dan', 'eve']
  for (const key of trips) await harness.send('trip', 'Ritz', { key })

  await writeFile(file, (await readFile(file, 'utf8')).replace('/bookings', '/v2/bookings'))
  await deploy('other.test')
  await harness.restart()
  for (const key of ['ada', 'dan']) await harness.signal(`trip/${key}`, 'approval', 'yes')
  await harness.signal('trip/bob', 'approval', 'no')
  await harness.cancel('trip/eve')
  await harness.advance(3 * dayMs)

  const pathsOf = (trip: string): string =>
    requests.flatMap(({ line }) => line.split(`${trip} `)[1] ?? []).join(' ')
  t.deepEqual(trips.map(pathsOf), [
    '/bookings /charges /charges',
    '/bookings /cancellations',
    '/bookings /cancellations',
    '/bookings /charges /cancellations',
    '/bookings /cancellations',
  ])
  t.is(new Set(requests.map(({ key }) => key)).size, requests.length - 1)
  t.deepEqual(harness.state('trip', { key: 'ada' }), { booking: 'ada-1' })
})
