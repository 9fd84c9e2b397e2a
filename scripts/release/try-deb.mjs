// node scripts/release/try-deb.mjs [clustor|craton|ceptra|caxton …]: installs each Debian package, has systemd run it, gets a newer
// version, goes back, removes and purges it, and looks each time at what is there. It needs root, and leaves the machine as it was.

import { spawnSync } from 'node:child_process'
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { trials } from './deb-trials.mjs'
import { debs } from './debs.mjs'
import { packageDeb } from './package-deb.mjs'
import { packageRoot } from '../steps.mjs'

const script = (name) => path.join(packageRoot, 'scripts/release', name)
const ownLine = '# The administrator was here.\n'
const wanted = process.argv.slice(2)
if (process.getuid?.() !== 0) throw new Error('dpkg needs root')
if (wanted[0] === '--inside') await tryOne(wanted[1])
else (wanted.length > 0 ? wanted : Object.keys(debs)).forEach(tryInPrivate)

function tryInPrivate(service) {
  const changes = mkdtempSync(path.join(tmpdir(), 'try-deb-'))
  const again = [process.execPath, script('try-deb.mjs'), '--inside', service]
  // Under npm the PATH begins with the commands of the checkout, which would be tried instead of the installed ones.
  const env = {
    PATH: '/usr/sbin:/usr/bin:/sbin:/bin',
    HOME: changes,
    DPKG_FORCE: 'unsafe-io,downgrade',
  }
  const { status } = spawnSync('bash', [script('private-system.sh'), changes, ...again], {
    stdio: 'inherit',
    env,
  })
  rmSync(changes, { recursive: true, force: true })
  if (status !== 0) process.exitCode = 1
}

async function tryOne(service) {
  const { name, config } = debs[service]
  const configuration = config[1]
  const dataDir = `/var/lib/${service}`
  for (const folder of [dataDir, `/etc/${service}`]) {
    if (existsSync(folder)) throw new Error(`${service} is or was installed here: ${folder}`)
  }
  console.log(`\n${name}`)
  const [older, newer] = ['0.0.1', '0.0.2'].map((version) =>
    packageDeb(service, { version, out: '/var/tmp' }),
  )
  const trial = trials[service]
  run('dpkg', '--install', older)
  says('systemd accepts the unit', run('systemd-analyze', 'verify', `${service}.service`) === '')
  says(
    'the data belongs to the service',
    statSync(dataDir).uid === Number(run('id', '-u', service)),
  )
  for (const command of run('dpkg', '--listfiles', name).match(/^\/usr\/bin\/.+/gm)) {
    says(`${command} runs`, run(command, '--help') !== '')
  }
  appendFileSync(configuration, ownLine)
  trial.prepare?.()
  const property = (key) => run('systemctl', 'show', '--value', '--property', key, service)
  says('installing starts nothing', property('ActiveState') === 'inactive')
  run('systemctl', 'enable', '--now', service)
  says('the node becomes ready', await comesTrue(async () => (await fetch(trial.ready)).ok))
  await trial.write(run)
  for (const [what, ...command] of [
    ['a newer version', 'dpkg', '--install', newer],
    ['the one before', 'dpkg', '--install', older],
    ['SIGKILL', 'systemctl', 'kill', '--signal=KILL', '--kill-who=main', service],
  ]) {
    const before = property('InvocationID')
    run(...command)
    const isBack = () => property('InvocationID') !== before && trial.isThere(run)
    says(`${what}: the node is restarted and has its data`, await comesTrue(isBack))
  }
  says('the configuration is kept', readFileSync(configuration, 'utf8').endsWith(ownLine))
  run('systemctl', 'stop', service)
  says('stopped: it ends without a failure', property('ActiveState') === 'inactive')
  run('systemctl', 'start', service)
  run('dpkg', '--remove', name)
  says('removed: the node is stopped', property('MainPID') === '0')
  says('removed: the configuration stays', existsSync(configuration))
  run('dpkg', '--purge', name)
  says(
    'purged: the configuration is gone, the data stays',
    !existsSync(configuration) && existsSync(dataDir),
  )
}

/** Looks for a minute; what refuses is asked again. */
async function comesTrue(look) {
  for (let looks = 0; looks < 600; looks++) {
    const holds = await Promise.resolve()
      .then(look)
      .catch(() => false)
    if (holds) return true
    await delay(100)
  }
  return false
}

function run(program, ...words) {
  // The file list of a package exceeds the default limit of 1 MiB.
  const options = { encoding: 'utf8', maxBuffer: Infinity }
  const { status, stdout, stderr, error } = spawnSync(program, words, options)
  if (status === 0) return stdout.trim()
  throw error ?? new Error(`${program} ${words.join(' ')} ended with ${status}: ${stdout}${stderr}`)
}

function says(sentence, holds) {
  console.log(`${holds ? '✔' : '✘'} ${sentence}`)
  if (!holds) process.exitCode = 1
}
