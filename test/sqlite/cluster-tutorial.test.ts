import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { freeAddresses } from '../../src/testing/loopback.js'
import { blocksOf, isOutput } from '../docs/blocks.js'
import { asUser, type } from '../docs/typing.js'
import { packageRoot } from '../house/project.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const execute = promisify(execFile)

/** Runs a shell script as a user would: with the test's Node.js, and without what npm tells the scripts of this checkout. */
async function shell(script: string, cwd: string): Promise<string> {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^npm_(package|lifecycle|execpath|command|config_local_prefix)/.test(name),
  )
  const env = {
    ...Object.fromEntries(inherited),
    PATH: [path.dirname(process.execPath), process.env['PATH']].join(path.delimiter),
    ROOT: packageRoot,
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
  }
  return (await execute('bash', ['-ec', script], { cwd, env })).stdout.trim()
}

/** Writes the checkout's tarball into a folder. It gets the addon that is compiled already, which saves a second build. */
async function packInto(folder: string): Promise<void> {
  const tarball = await shell('npm pack --ignore-scripts --silent "$ROOT"', folder)
  await execute('tar', ['-xf', tarball], { cwd: folder })
  cpSync(
    path.join(packageRoot, 'build/Release/clustor.node'),
    path.join(folder, `package/prebuilds/linux-${process.arch}/clustor.glibc.node`),
  )
  await execute('tar', ['-czf', tarball, 'package'], { cwd: folder })
  rmSync(path.join(folder, 'package'), { recursive: true })
}

/** @param cwd a new folder beside the tutorial's project. */
async function typeReadme(t: ExecutionContext, cwd: string): Promise<void> {
  mkdirSync(cwd)
  const blocks = blocksOf('README.md').filter(({ language }) => ['sh', 'toml'].includes(language))
  const { code, report } = await type(t, {
    script: 'README-tarball',
    blocks,
    cwd,
    isolation: asUser,
  })
  t.is(code, 0, report)
}

/** An ellipsis in the tutorial stands for text that differs from run to run. */
function patternOf(shown: string): RegExp {
  const literal = shown.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&')
  return new RegExp(`^${literal.replaceAll('…', '.*')}`, 'm')
}

testNeeding(
  asUser.needs,
  asUser.isPossible,
  "from the tarball, the README's commands work, and the tutorial prints what its page shows",
  async (t) => {
    const timeoutMs = 4 * 60_000
    t.timeout(timeoutMs + 6 * 60_000)
    const blocks = blocksOf('docs/tutorial.md')
    const [install, ...steps] = blocks.filter((block) => !isOutput(block))
    const cwd = temporaryDirectory(t)
    await packInto(cwd)
    await shell(install?.text ?? 'false', cwd)
    await typeReadme(t, path.join(cwd, 'readme'))

    const { code, stdout, report } = await type(t, {
      script: 'tutorial',
      blocks: steps,
      cwd,
      isolation: asUser,
      timeoutMs,
    })

    t.is(code, 0, report)
    let unread = stdout.replaceAll('\r\n', '\n')
    for (const { text } of blocks.filter(isOutput)) {
      const found = patternOf(text).exec(unread)
      if (found === null) return t.fail(`Expected:\n${text}\nin:\n${unread}`)
      unread = unread.slice(found.index + found[0].length)
    }
  },
)

test("the README's database books a seat once", async (t) => {
  const cwd = temporaryDirectory(t)
  const [address = ''] = await freeAddresses(1)
  const example =
    blocksOf('README.md').find(({ text }) => text.includes('defineDatabase'))?.text ?? ''
  writeFileSync(path.join(cwd, 'seats.mjs'), example.replace('127.0.0.1:26040', address))
  mkdirSync(path.join(cwd, 'node_modules'))
  symlinkSync(packageRoot, path.join(cwd, 'node_modules/clustor'))

  t.is(await shell('node seats.mjs', cwd), 'booked')
  t.is(await shell('node seats.mjs', cwd), 'already taken')
})

test("the README's log reads what it has appended", async (t) => {
  const cwd = temporaryDirectory(t)
  const example = blocksOf('README.md').find(({ text }) => text.includes('DurableLog'))?.text ?? ''
  writeFileSync(path.join(cwd, 'log.mjs'), example)
  mkdirSync(path.join(cwd, 'node_modules'))
  symlinkSync(packageRoot, path.join(cwd, 'node_modules/clustor'))

  t.is(await shell('node log.mjs', cwd), '1 tea\n2 cake')
})
