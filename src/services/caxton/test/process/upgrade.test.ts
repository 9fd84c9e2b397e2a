import { until } from '../support/commands.js'
import { founders, siteTest } from '../support/site.js'
import { Traffic } from '../support/traffic.js'

siteTest(
  'npm upgrades a cluster under load behind a canary, and takes it back',
  async (t, site) => {
    await site.found()
    await site.deploy('third', 'export default () => {}')
    // A mailbox that filled while its agent moves would give the canary server errors, and pause the upgrade.
    const traffic = await Traffic.begin(t, site, { perRequest: 2, mailbox: 100_000 })
    const upgrade = async (words: string): Promise<string> =>
      (await site.shell('node-1', `caxton cluster upgrade ${words}`)).output
    const status = (): Promise<{ steps: { node: string }[] }> => site.call('node-1', '/v1/upgrade')
    const allRun = async (version: string): Promise<void> => {
      await until(
        () => site.call('node-1', '/v1/cluster/members'),
        new RegExp(`("alive"[^}]*"version":"${version}".*){3}`),
      )
      for (const name of founders)
        t.is((await site.shell(name, 'caxton --version')).stdout.trim(), version)
    }

    t.regex(await upgrade('start --version v9.9.9'), /node-\d cannot upgrade.*No matching version/s)
    t.regex(await upgrade('start --version v1.2.0'), /PROGRESS: 0\/3/)
    await until(status, /Observing the canary/)
    const canary = (await status()).steps[0]?.node ?? ''
    await until(() => site.call('node-1', '/v1/agents'), new RegExp(`"node":"${canary}"`))

    await site.kill(canary)
    site.start(canary)
    await until(status, /Paused.*1\/3.*the canary node-\d has (failed|restarted)/)
    await site.whole()
    t.regex(await upgrade('resume'), /Observing the canary/)
    // A message to a suspended agent is not answered in time, which is a 504 on the canary alone.
    await site.call('node-1', '/v1/agents/third/suspend', {})
    await until(async () => {
      const ask = (): Promise<unknown> =>
        site.call(canary, '/v1/ask', { receiver: 'third', timeout_ms: 1 }).catch(String)
      await Promise.all(Array.from({ length: 5 }, ask))
      return status()
    }, /Paused.*1\/3.*the canary node-\d answered \d+ of \d+ requests with a server error/)
    await upgrade('rollback')
    await until(status, /Rolled back","progress":"1\/1/)
    await allRun('1.1.0')

    await upgrade('start --version v1.2.0 --canary-duration 1s')
    await until(status, /[23]\/3 nodes upgraded/)
    await until(status, /Completed/)
    await allRun('1.2.0')
    await upgrade('rollback')
    await until(status, /[23]\/3 nodes rolled back/)
    await until(status, /Rolled back","progress":"3\/3/)
    t.regex(await upgrade('rollback'), /Rolled back/)
    await allRun('1.1.0')
    await traffic.check(t)
  },
)
