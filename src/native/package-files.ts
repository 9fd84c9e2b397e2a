/** Finds the files of the package that a bundler cannot inline: the addon, the console and the script of a node's thread. */
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { ClustorError } from '../base/errors.js'

/** In a CommonJS bundle, `import.meta` is empty and `__filename` names the bundle. */
const moduleUrl = (import.meta as Partial<ImportMeta>).url
const modulePath = moduleUrl === undefined ? __filename : fileURLToPath(moduleUrl)

/** Whether a bundler has copied this code into a file of the application. The package's own chunks do not count. */
export const isBundled = !/[\\/](package-files|lib[\\/]chunks[\\/]clustor-[^\\/]+)\.js$/.test(
  modulePath,
)

/** The directory of the package; for a bundle, that of the package installed beside it. Null when there is none. */
export const packageRoot = isBundled ? installedPackage() : enclosingPackage(dirname(modulePath))

/** What to do when `packageRoot` is null. */
export const missingPackageAdvice =
  `the package clustor is not installed where ${modulePath} can resolve it, and a bundle cannot contain its files; ` +
  `run \`npm install clustor\` in ${dirname(modulePath)}, or deploy node_modules with the bundle ` +
  '(and keep clustor out of the bundle: esbuild --external:clustor)'

/** For a bundle, locates a file of the installed package; otherwise null. The fallback is `new URL('…', import.meta.url)`,
 *  which file-tracing tools recognize and follow. Such URLs belong in this file: its chunk is as deep in dist/lib as it is in dist/src.
 *  @param path relative to the package root.
 *  @throws ERR_PACKAGE_MISSING in a bundle without the package beside it. */
function fileBesideBundle(path: string): URL | null {
  if (!isBundled) return null
  if (packageRoot !== null) return pathToFileURL(join(packageRoot, path))
  throw new ClustorError('ERR_PACKAGE_MISSING', `${path} is needed, but ${missingPackageAdvice}`, {
    fields: { package: 'clustor' },
  })
}

export const consoleFolder = (): URL =>
  fileBesideBundle('dist/console/') ?? new URL('../../console/', import.meta.url)

export const prebuildsFolder = (): URL =>
  fileBesideBundle('prebuilds') ?? new URL('../../../prebuilds', import.meta.url)

/** What the thread of a node runs. */
export const threadScript = (): URL =>
  fileBesideBundle('dist/lib/node/thread-main.js') ??
  new URL('../node/thread-main.js', import.meta.url)

/** What the thread of `clustor/register` runs. */
export const registerThreadScript = (): URL =>
  fileBesideBundle('dist/lib/cli/register/thread.js') ??
  new URL('../cli/register/thread.js', import.meta.url)

function enclosingPackage(directory: string): string | null {
  if (existsSync(join(directory, 'package.json'))) return directory
  const parent = dirname(directory)
  return parent === directory ? null : enclosingPackage(parent)
}

function installedPackage(): string | null {
  try {
    return dirname(createRequire(modulePath).resolve('clustor/package.json'))
  } catch {
    return null
  }
}
