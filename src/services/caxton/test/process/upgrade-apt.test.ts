import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import { attempt, inPackage, run } from '../support/commands.js'
import { scriptOf } from '../support/pages.js'

const isolate = ['unshare', '--mount', '--net', '--pid', '--fork', '--mount-proc', '--kill-child']
const canRun =
  (await attempt([...isolate, 'sh', '-c', 'command -v sudo && command -v dpkg-scanpackages']))
    .code === 0

/** Overlays keep the installation from this machine. In place of systemd, a loop starts the node as the unit would. */
const machine = `cd "$0"; chmod 755 .; ip link set lo up; mkdir layers data; mount -t tmpfs none layers; mount -t tmpfs none /run
for top in usr etc var; do
  mkdir layers/$top layers/$top.work
  mount -t overlay -o lowerdir=/$top,upperdir=layers/$top,workdir=layers/$top.work none /$top
done
PATH=/usr/local/bin:/usr/sbin:/usr/bin; ln -sf /bin/true /usr/local/bin/systemctl
dpkg-scanpackages --multiversion . >Packages; rm -f /etc/apt/sources.list.d/*
echo "deb [trusted=yes] file:$PWD ./" >/etc/apt/sources.list; apt-get update; apt-get install --yes caxton=1.1.0
echo "{ node: { data_dir: $PWD/data }, api: { listen: '127.0.0.1:8080' }, metrics: { listen: '127.0.0.1:9090' },
  coordination: { cluster: { bind_addr: '127.0.0.1:7946' } } }" >/etc/caxton/config.yaml; chown caxton data
while setpriv --reuid=caxton --regid=caxton --clear-groups caxton server start --bootstrap; do :; done &
await() { timeout 240 sh -c "until caxton $1 2>&1 | grep -E '$2'; do sleep 1; done"; }
show() { await 'cluster upgrade status' "$1|Paused"; caxton cluster upgrade status; echo "runs $(caxton --version), total $(caxton ask count word | grep -Po 'total": \\K.*')"; }
await 'cluster status' 'Leader: '; caxton agent deploy /usr/lib/caxton/examples/word-count/count.wasm`

const declare = canRun ? test : test.skip

declare(
  'the default hooks upgrade the Debian package as its own user, and take it back (needs root, sudo and dpkg-dev)',
  async (t) => {
    const folder = await mkdtemp(path.join(tmpdir(), 'caxton-apt-'))
    t.teardown(() => rm(folder, { recursive: true, force: true }))
    for (const version of ['1.1.0', '1.2.0'])
      await run([
        process.execPath,
        inPackage('../../../scripts/package-deb.mjs'),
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
    ]

    const printed = await run([...isolate, 'sh', '-ec', steps.join('\n'), folder])

    t.regex(
      printed,
      /cannot upgrade.*sudo.*Completed.*runs 1\.2\.0, total 1.*Rolled back.*runs 1\.1\.0, total 2/s,
    )
  },
)
