import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import test from 'ava'
import { freePorts, until } from 'clustor/testing'
import { diskTmpdir } from 'clustor/service'

const command = fileURLToPath(new URL('../../../bin/caxton.js', import.meta.url))
const caxton = async (...given: readonly string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, [command, ...given])).stdout

test('the command speaks TLS to a node that its authority vouches for, and to no other; the node reloads its certificate after a standby', async (t) => {
  const folder = await mkdtemp(path.join(diskTmpdir(), 'caxton-tls-'))
  const [api = 0, gossip = 0, metrics = 0] = await freePorts(3)
  const authority = ['--ca-cert', `${folder}/ca.crt`, '--ca-key', `${folder}/ca.key`]
  await caxton('security', 'init-ca', '--output', folder)
  const issue = ['security', 'gen-cert', ...authority, '--output', folder]
  await caxton(...issue, '--node-id', 'node-1', '--hosts', '127.0.0.1')
  await caxton(...issue, '--node-id', 'operator')
  const config = `
node: { id: node-1, data_dir: ${folder}/data }
api: { listen: 127.0.0.1:${api} }
metrics: { listen: 127.0.0.1:${metrics} }
coordination: { cluster: { bind_addr: 127.0.0.1:${gossip} } }
security: { cluster: { mtls: { enabled: true, ca_cert: ${folder}/ca.crt, node_cert: ${folder}/node-1.crt, node_key: ${folder}/node-1.key } } }
`
  await writeFile(`${folder}/config.yaml`, config)
  const start = ['server', 'start', '--config', `${folder}/config.yaml`, '--bootstrap']
  const node = spawn(process.execPath, [command, ...start], { stdio: 'ignore' })
  t.teardown(async () => {
    node.kill('SIGKILL')
    await rm(folder, { recursive: true, force: true, maxRetries: 5 })
  })

  const list = ['agent', 'list', '--server', `https://127.0.0.1:${api}`]
  const identity = ['--tls-cert', `${folder}/operator.crt`, '--tls-key', `${folder}/operator.key`]
  await until(async () => {
    const socket = connect(api, '127.0.0.1')
    await once(socket, 'connect')
    return socket.destroy()
  })
  const answer = await until(() => caxton(...list, ...identity, '--tls-ca', `${folder}/ca.crt`))
  t.regex(answer, /^AGENT-ID/)
  const stranger = await t.throwsAsync(caxton(...list, ...identity))
  t.regex(String(stranger), /SELF_SIGNED|UNABLE_TO_VERIFY|self.signed/i)

  const server = ['--server', `http://127.0.0.1:${api}`]
  const expiry = async (): Promise<number> => {
    const response = await fetch(`http://127.0.0.1:${api}/v1/security/certs`)
    return ((await response.json()) as { rows: [{ expires_at: number }] }).rows[0].expires_at
  }
  const before = await expiry()
  await caxton('cluster', 'stop', '--all', ...server)
  t.like(await (await fetch(`http://127.0.0.1:${api}/v1/cluster`)).json(), { status: 'STANDBY' })
  await caxton('cluster', 'start', '--verify', ...server)
  await caxton(...issue, '--node-id', 'node-1', '--hosts', '127.0.0.1')
  node.kill('SIGHUP')
  await until(async () => (await expiry()) > before)
})
