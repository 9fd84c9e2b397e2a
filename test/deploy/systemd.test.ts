import { writeFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { fileLayer } from '../../src/config/config-layers.js'
import { resolveNodeConfig } from '../../src/config/node-config.js'
import { readProjectFile } from '../house/project.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { assertAccepted, toolTest } from './tool.js'

toolTest(
  'systemd-analyze',
  'systemd accepts the unit, and counts it among those that are well locked in',
  (t) => {
    const unit = path.join(temporaryDirectory(t), 'clustor.service')
    // The command is not installed here, which systemd-analyze would complain of.
    const text = readProjectFile('deploy/systemd/clustor.service')
    writeFileSync(unit, text.replace('/usr/bin/clustor', process.execPath))

    t.is(assertAccepted(t, 'systemd-analyze', ['verify', '--man=no', unit]), '')
    assertAccepted(t, 'systemd-analyze', ['security', '--offline=true', '--threshold=20', unit])
  },
)

toolTest('systemd-analyze', 'systemd accepts the unit of the standby example', (t) => {
  const unit = path.join(temporaryDirectory(t), 'guestbook.service')
  const text = readProjectFile('deploy/standby/guestbook.service')
  writeFileSync(unit, text.replace('/usr/bin/node', process.execPath))

  t.is(assertAccepted(t, 'systemd-analyze', ['verify', '--man=no', unit]), '')
})

test('the configuration beside the unit is valid as it stands, and when its examples are taken', (t) => {
  const text = readProjectFile('deploy/systemd/clustor.toml')
  const withExamples = text.replaceAll(/^# (?=\[|\w+ = )/gm, '')

  const alone = resolveNodeConfig([fileLayer(text, 'clustor.toml')])
  const three = resolveNodeConfig([fileLayer(withExamples, 'clustor.toml')])

  t.deepEqual([alone.members.length, alone.tls], [1, null])
  t.deepEqual([three.members.length, three.tls?.keyFile], [3, '/etc/clustor/identity/key.pem'])
})
