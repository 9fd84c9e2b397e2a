import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { diskTmpdir } from 'clustor/service'
import { attempt, inPackage, run } from '../support/commands.js'
import { scriptOf } from '../support/pages.js'

const tools =
  'command -v sudo && command -v dpkg-scanpackages && command -v systemctl && command -v dbus-daemon'
const canRun = (await attempt(['unshare', '--mount', 'sh', '-c', tools])).code === 0

/** Users other than root reach systemd through D-Bus. */
const machine = `cd "$0"; chmod 755 .; mkdir data; PATH=/usr/sbin:/usr/bin; systemctl start dbus
dpkg-scanpackages --multiversion . >Packages; rm -f /etc/apt/sources.list.d/*
echo "deb [trusted=yes] file:$PWD ./" >/etc/apt/sources.list; apt-get update; apt-get install caxton=1.1.0 --yes
echo "{ node: { data_dir: $PWD/data }, api: { listen: '127.0.0.1:8080' }, metrics: { listen: '127.0.0.1:9090' },
  coordination: { cluster: { bind_addr: '127.0.0.1:7946' } } }" >/etc/caxton/config.yaml; chown caxton data
echo CAXTON_START=--bootstrap >/etc/default/caxton; systemctl start caxton
await() { timeout 240 sh -c "until caxton $1 2>&1 | grep -E '$2'; do sleep 1; done"; }
show() { await 'cluster upgrade status' "$1|Paused"; caxton cluster upgrade status; echo "runs $(caxton --version), total $(caxton ask count word | grep -Po 'total": \\K.*')"; }
await 'cluster status' 'Leader: '; caxton agent deploy /usr/lib/caxton/examples/word-count/count.wasm`

const declare = canRun ? test : test.skip

declare(
  'the default hooks upgrade the Debian package as its own user, and take it back (needs root, systemd, dbus, sudo and dpkg-dev)',
  async (t) => {
    const folder = await mkdtemp(path.join(diskTmpdir(), 'caxton-apt-'))
    t.teardown(() => rm(folder, { recursive: true, force: true }))
    for (const version of ['1.1.0', '1.2.0'])
      await run([
        process.execPath,
        inPackage('../../../scripts/release/package-deb.mjs'),
        'caxton',
        '--version',
        version,
        '--out',
        folder,
      ])
    const steps = [
      machine,
      'caxton cluster upgrade start --version v1.2.0 2>&1 || true',
      scriptOf('docs/operations.md'),
      'caxton cluster upgrade start --version v1.2.0; show Completed',
      `caxton cluster upgrade rollback; show 'Rolled back'`,
      `systemctl restart caxton; show 'Rolled back'`,
    ]

    const isolate = [
      'bash',
      inPackage('../../../scripts/release/private-system.sh'),
      `${folder}/system`,
    ]
    const printed = await run([...isolate, 'sh', '-ec', steps.join('\n'), folder])

    t.regex(
      printed,
      /cannot upgrade.*sudo.*Completed.*runs 1\.2\.0, total 1.*Rolled back.*runs 1\.1\.0, total 2.*total 3/s,
    )
  },
)
