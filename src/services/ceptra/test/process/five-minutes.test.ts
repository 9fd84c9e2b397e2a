import test from 'ava'
import { run as shell, startDev } from '../support/run.js'

interface Explained {
  readonly confirmed: boolean
  readonly contributions: readonly { readonly id: string }[]
}

test('the first five minutes: one alert for a week of earthquakes, and the three events behind it', async (t) => {
  const { server, child } = await startDev()
  t.teardown(() => child.kill('SIGTERM'))
  const run = async (...flags: string[]): Promise<string> => {
    const { code, stdout, stderr } = await shell(`ceptra ${flags.join(' ')} --server ${server}`)
    t.is(code, 0, stderr)
    return stdout
  }

  t.regex(await run('define', 'examples/quakes.yaml'), /version 1 is in force/)
  t.regex(await run('load', 'data/earthquakes.ndjson'), /1707 events taken.*; 1 alert\n/)
  t.regex(await run('load', 'data/earthquakes.ndjson'), /0 events taken, 1707 known already/)
  const [first = ''] = (await run('events', '--json')).split('\n')
  const alert = JSON.parse(first) as { id: string; time: string; data: unknown }

  t.is(alert.time, '2018-02-04T14:10:51.660Z')
  t.deepEqual(alert.data, { region: 'Taiwan', quakes: 3, strongest: 6.1 })
  const why = JSON.parse(await run('why', alert.id, '--json')) as Explained
  t.true(why.confirmed)
  t.deepEqual(
    why.contributions.map(({ id }) => id),
    ['us1000cfmu', 'us1000cfn6', 'us1000cfns'],
  )
  t.regex(
    await run('why', '--rule', 'earthquake_cluster', '--event', 'us2000crkq'),
    /did not match/,
  )
})
