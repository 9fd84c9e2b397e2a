// npm run test:deb -- [clustor|craton|ceptra|caxton …]: installs each Debian package, runs the command of its unit, gets a newer
// version, goes back, removes and purges it, and looks each time at what is there. It needs root, and leaves the machine as it was.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { trials } from './deb-trials.mjs'
import { debs } from './debs.mjs'
import { packageDeb } from './package-deb.mjs'
import { packageRoot } from './steps.mjs'

const script = (name) => path.join(packageRoot, 'scripts', name)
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
  await serve(service, trial, () => trial.write(run))
  for (const [what, file] of [
    ['a newer version', newer],
    ['and the one before', older],
  ]) {
    run('dpkg', '--install', file)
    const isKept = readFileSync(configuration, 'utf8').endsWith(ownLine)
    says(`${what} keeps the configuration`, isKept)
    await serve(service, trial, async () => {
      says(`${what} has the data`, await comesTrue(() => trial.isThere(run)))
    })
  }
  run('dpkg', '--remove', name)
  says('removed: the configuration stays', existsSync(configuration))
  run('dpkg', '--purge', name)
  says(
    'purged: the configuration is gone, the data stays',
    !existsSync(configuration) && existsSync(dataDir),
  )
}

/** Runs the node with the command and the user of the unit, until the work is done. */
async function serve(service, { ready }, work) {
  const node = spawn('bash', [script('run-unit.sh'), service], {
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const exited = once(node, 'exit')
  try {
    says('the node becomes ready', await isReady(ready))
    await work()
  } finally {
    node.kill('SIGTERM')
    const [code] = await exited
    says('SIGTERM ends it with exit code 0', code === 0)
  }
}

async function isReady(address) {
  return comesTrue(async () => (await fetch(address)).ok)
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
  const { status, stdout, stderr, error } = spawnSync(program, words, { encoding: 'utf8' })
  if (status === 0) return stdout.trim()
  throw error ?? new Error(`${program} ${words.join(' ')} ended with ${status}: ${stdout}${stderr}`)
}

function says(sentence, holds) {
  console.log(`${holds ? '✔' : '✘'} ${sentence}`)
  if (!holds) process.exitCode = 1
}
