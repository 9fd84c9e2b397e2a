import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises'
import type { RequestListener } from 'node:http'
import path from 'node:path'
import { inPackage, run } from './commands.js'

const name = '@clustor/caxton'

/** Links the packages of the checkout into a folder. Where npm has given caxton a version of its own, that one counts. */
export async function linkDependencies(folder: string): Promise<void> {
  const targets = new Map<string, string>()
  for (const modules of [inPackage('../../../node_modules'), inPackage('node_modules')]) {
    for (const entry of await readdir(modules).catch(() => []))
      if (!entry.startsWith('.')) targets.set(entry, path.join(modules, entry))
  }
  await mkdir(folder)
  for (const [entry, target] of targets) await symlink(target, path.join(folder, entry))
}

/** A registry for npm that has this build under several versions. They list no dependencies: those of the checkout serve. */
export async function packageRegistry(
  folder: string,
  versions: readonly string[],
): Promise<RequestListener> {
  const manifests = versions.map((version) => ({
    name,
    version,
    type: 'module',
    bin: { caxton: 'bin/caxton.js' },
  }))
  const tarballs = new Map<string | undefined, Buffer>()
  const file = path.join(folder, 'package.tgz')
  await mkdir(folder)
  for (const manifest of manifests) {
    await writeFile(path.join(folder, 'package.json'), JSON.stringify(manifest))
    const options = [
      '--transform=s,^,package/,',
      '--exclude=*.d.ts',
      '--exclude=*.map',
      '--exclude=test',
    ]
    await run([
      'tar',
      'czf',
      file,
      ...options,
      '-C',
      folder,
      'package.json',
      '-C',
      inPackage(''),
      'bin',
      'dist',
      'examples',
    ])
    tarballs.set(`/${manifest.version}.tgz`, await readFile(file))
  }
  return ({ url, headers }, response) => {
    const listed = manifests.map(
      (each) =>
        [
          each.version,
          { ...each, dist: { tarball: `http://${headers.host}/${each.version}.tgz` } },
        ] as const,
    )
    response.end(
      tarballs.get(url) ?? JSON.stringify({ name, versions: Object.fromEntries(listed) }),
    )
  }
}
