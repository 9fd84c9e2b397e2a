// The parts of `npm run test:release`, and what each needs on the machine.

import { randomInt } from 'node:crypto'
import path from 'node:path'
import { compiled, filesOf } from '../suite/files.mjs'

/**
 * @typedef {object} Part
 * @property {string} subject
 * @property {import('./jobs.mjs').Job[]} jobs
 * @property {string[]} [debian] packages of Debian
 * @property {Record<string, string>} [conda] packages of conda-forge, each with a program that it brings
 * @property {boolean} [needsRoot]
 */

/** Only to end a job that hangs: the first run of some compiles for minutes, or makes container images. */
const secondsMax = 60 * 60

const clang = ['cmake', 'clang', 'libclang-rt-dev']
const arm = ['g++-aarch64-linux-gnu', 'qemu-user']
const systemd = ['systemd', 'dbus', 'sudo', 'dpkg-dev', 'iproute2', 'procps', 'curl', 'prometheus']
const zig = { 'zig=0.15.2': 'zig' }

/** @type {Record<string, Part>} */
export const releaseParts = {
  asan: {
    subject:
      'the C++ tests, and the JavaScript tests of the log and of mounts, under AddressSanitizer and UBSan',
    // With clang, the C++ tests share their objects with the fuzzers.
    jobs: [
      script('test-native', '--clang', '--sanitize', 'address,undefined'),
      script('test-addon'),
    ],
    debian: clang,
  },
  tsan: {
    subject: 'the threaded C++ tests under ThreadSanitizer',
    jobs: [script('test-native', '--sanitize', 'thread')],
    debian: ['cmake'],
  },
  fuzz: {
    subject:
      'libFuzzer on the decoders of the log and of page changes, and malformed requests to the admin listener',
    jobs: [script('fuzz', '--seconds', '20'), script('fuzz-http')],
    debian: clang,
  },
  world: {
    subject:
      'every crash point of the world simulator, 1,000 new seeds of which 400 are of the swarm, and 300 of its liveness phase',
    jobs: [
      ['--crash-points'],
      ['--seeds', '600', '--first-seed', String(randomInt(1, 1e8))],
      ['--swarm', '--seeds', '400', '--first-seed', String(randomInt(1, 1e8))],
      ['--liveness', '--seeds', '300', '--first-seed', String(randomInt(1, 1e8))],
    ].map((flags) => ({
      name: `sim:world ${flags.join(' ')}`,
      command: ['node', 'dist/test/sim/world/main.js', ...flags],
      secondsMax: 12 * secondsMax,
    })),
  },
  containers: {
    subject: 'the Dockerfile and the Kubernetes manifests, run by Podman',
    jobs: fileJobs('containers'),
    debian: [
      ...systemd,
      ...['podman', 'crun', 'netavark', 'aardvark-dns', 'iptables'],
      ...['mmdebstrap', 'jq', 'etcd-server'],
    ],
    conda: { 'kubernetes-server': 'kube-apiserver', 'kubernetes-client': 'kubectl' },
    needsRoot: true,
  },
  debian: {
    subject: 'the Debian packages: install, upgrade, downgrade and removal under systemd',
    jobs: [{ ...script('release/try-deb'), needs: ['binaries'] }, ...fileJobs('debian')],
    debian: systemd,
    needsRoot: true,
  },
  docs: {
    subject: 'the commands in the docs and in the help texts, typed into a shell',
    jobs: fileJobs('docs'),
    debian: [...systemd, 'jq', 'openssl', 'nftables', 'zsh', 'fish', 'postgresql', 'sysstat'],
    conda: { seaweedfs: 'weed' },
    needsRoot: true,
  },
  runtimes: {
    subject: 'the tarball under other runtimes and npm versions',
    jobs: fileJobs('runtimes', 'ava.runtimes.config.js'),
    debian: arm,
  },
  arm: {
    subject:
      'the tarball with the binary for ARM, and the checksum instructions of ARMv8 in an emulator',
    jobs: [...fileJobs('packaging'), script('release/test-arm')],
    debian: ['cmake', ...arm],
  },
  musl: {
    subject: 'the C++ tests and a failover with musl',
    jobs: [script('release/test-platform', 'musl')],
    debian: ['cmake', 'musl'],
    conda: zig,
  },
  wine: {
    subject: 'the C++ tests and a failover under Wine',
    jobs: [script('release/test-platform', 'windows')],
    debian: ['cmake', 'wine', 'wine64'],
    conda: { ...zig, micromamba: 'micromamba' },
  },
}

/**
 * @param {string} name of a file below scripts/
 * @param {string[]} flags
 * @returns {import('./jobs.mjs').Job}
 */
function script(name, ...flags) {
  return {
    name: path.basename(name),
    command: ['node', `scripts/${name}.mjs`, ...flags],
    secondsMax,
  }
}

/**
 * @param {import('../suite/files.mjs').TestSet} set
 * @param {string} config of ava
 * @returns {import('./jobs.mjs').Job[]}
 */
function fileJobs(set, config = 'ava.process.config.js') {
  return filesOf(set).map((name) => {
    const command = ['ava', '--config', config, compiled(name)]
    return { name, command, needs: ['binaries'], secondsMax }
  })
}
