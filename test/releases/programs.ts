import { cp, mkdir, symlink } from 'node:fs/promises'
import path from 'node:path'

import { freePorts, TestProcess } from '../../src/testing.js'
import type { Site } from './scenario.js'

/** Copies the example programs of a build into a site. */
export async function copyPrograms({ build, directory }: Site): Promise<void> {
  await cp(path.join(build.root, 'docs/examples'), directory, { recursive: true })
  for (const file of ['package.json', 'dist/main.js', 'dist/service.js', 'dist/stock.js']) {
    if (!build.has(`examples/inventory/${file}`)) continue
    await cp(
      path.join(build.root, 'examples/inventory', file),
      path.join(directory, 'inventory', file),
    )
  }
}

/** Makes `import 'clustor'` in a site mean the site's build. */
export async function linkPackage(site: Site): Promise<void> {
  await mkdir(site.path('node_modules'))
  await symlink(site.build.root, site.path('node_modules/clustor'))
}

/** The example programs, and how to get their arguments. */
export const programs: Readonly<Record<string, (site: Site) => Promise<readonly string[]>>> = {
  'log.mjs': () => Promise.resolve(['log']),
  'encrypted-log.mjs': async (site) => {
    await mkdir(site.path('encrypted'))
    return ['encrypted']
  },
  'state-machine.mjs': async () => ['counter', ...(await freePorts(2)).map(String)],
  'node.mjs': async () => ['nodes', ...(await freePorts(6)).map(String)],
  'client.mjs': async (site) => {
    const [listen = '', client = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
    const admin = site.build.has('src/admin.ts') ? ' --admin-listen=none' : ''
    const flags = `--listen=${listen} --client-listen=${client} --segment-bytes=1MiB${admin}`
    await site
      .serve(`clustor start --json --cluster=c --node-id=n1 --data-dir=served ${flags}`)
      .printed()
    return [client]
  },
}

/** Runs an example unchanged. @returns its lines, without the numbers and the order that elections decide. */
export async function runProgram(site: Site, name: string): Promise<string[]> {
  const words = (await programs[name]?.(site)) ?? []
  const child = TestProcess.start([process.execPath, name, ...words], { cwd: site.directory })
  const limit = setTimeout(() => child.child.kill('SIGKILL'), 90_000)
  const { code, stdout, stderr } = await child.finish()
  clearTimeout(limit)
  if (code !== 0) throw new Error(`${name} exited with ${String(code)}: ${stdout}${stderr}`)
  const lines = stdout.trimEnd().split('\n')
  return name === 'node.mjs' ? lines.map((line) => line.replaceAll(/\d+/g, 'N')).sort() : lines
}
