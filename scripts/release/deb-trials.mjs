import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { packageRoot } from '../steps.mjs'

const clustor = path.join(packageRoot, 'dist/src/cli/main.js')
const cratonEvents = 'http://127.0.0.1:7000/v1/tenants/1/events'
const ceptra = 'http://127.0.0.1:26020'

/** How each service is tried, with the configuration that it ships: `prepare` does what docs/guide/deploy.md asks for before the first
 *  start, and `write` leaves something that `isThere` finds again. */
export const trials = {
  clustor: {
    ready: 'http://127.0.0.1:26020/readyz',
    write: (run) => run('clustor', 'put', 'greeting', 'hello'),
    isThere: (run) => run('clustor', 'get', 'greeting') === 'hello',
  },
  craton: {
    ready: 'http://127.0.0.1:5432/ready',
    write: async () => {
      const body = JSON.stringify({ events: [{ subject: 'cart-7', type: 'Added', data: 1 }] })
      const answer = await fetch(cratonEvents, { method: 'POST', body })
      if (!answer.ok) throw new Error(await answer.text())
    },
    isThere: async () => (await (await fetch(cratonEvents)).text()).includes('cart-7'),
  },
  ceptra: {
    prepare: () => {
      const [ca, pki] = ['/etc/ceptra/ca', '/etc/ceptra/pki']
      const make = (...words) => execFileSync(process.execPath, [clustor, 'security', ...words])
      make('init-ca', '--cluster', 'ceptra', '--out', ca)
      make('issue', '--ca', ca, '--as', 'node/n1', '--host', '127.0.0.1', '--out', pki)
      execFileSync('chown', ['-R', 'ceptra', pki])
    },
    ready: `${ceptra}/readyz`,
    write: (run) => run('ceptra', 'define', '/usr/lib/ceptra/examples/quakes.yaml'),
    isThere: async () => (await (await fetch(`${ceptra}/v1/state`)).text()).includes('quakes'),
  },
  caxton: {
    prepare: () => writeFileSync('/etc/default/caxton', 'CAXTON_START=--bootstrap\n'),
    ready: 'http://127.0.0.1:8080/readyz',
    write: (run) => {
      const agent = '/etc/caxton/echo.js'
      writeFileSync(agent, 'export default (message) => message.content\n')
      return run('caxton', 'agent', 'deploy', agent)
    },
    isThere: (run) => run('caxton', 'ask', 'echo', 'hello').includes('hello'),
  },
}
