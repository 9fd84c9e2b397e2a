import { until } from '../support/commands.js'
import { scriptOf } from '../support/pages.js'
import { founders, siteTest } from '../support/site.js'

siteTest(
  'docs/security.md works as written; a foreign authority and a removed node stay out',
  async (t, site) => {
    await site.found()
    const shell = async (line: string, on = 'node-1'): Promise<string> =>
      (await site.shell(on, line)).output

    t.regex(
      await shell(scriptOf('docs/security.md'), 'new-node'),
      /Status: HEALTHY.*written: .*node-4/s,
    )
    t.regex(await shell('caxton cluster status --server node-1:8080', 'new-node'), /^error: /)
    t.regex(
      await shell(
        'caxton security init-ca --output other; caxton security rotate-certs --ca-cert other/ca.crt --ca-key other/ca.key',
      ),
      /not signed by the authority/,
    )

    site.start('new-node', 'caxton server start --join node-1:7946')
    await site.whole([...founders, 'new-node'])
    t.regex(
      await shell('caxton cluster remove --node new-node'),
      /replay its outbox +empty.*forget +removed/s,
    )
    await site.kill('node-2')
    site.start('node-2')
    await site.whole()
    const listener = `node -e "net.createServer(() => console.log('dialled')).listen(7946, () => setTimeout(() => { console.log('end'); process.exit() }, 8000))"`
    await until(() => shell('caxton cluster status', 'new-node'), /STANDBY/)
    t.is(await shell(listener, 'new-node'), 'end\n')
  },
)
