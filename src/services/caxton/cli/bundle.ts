import type { BuildOptions } from 'esbuild'
import { ConfigError } from '../config/config.js'

/** Makes one script of another one and what it imports, as agents run it, in base64.
 *  @param name what messages call it. */
export async function bundle(
  name: string,
  source: Pick<BuildOptions, 'entryPoints' | 'stdin'>,
): Promise<string> {
  const { build } = await import('esbuild')
  const { outputFiles } = await build({
    ...source,
    bundle: true,
    write: false,
    format: 'esm',
    target: 'es2023',
    // The sandbox has the APIs of a web worker, and none of Node.js.
    platform: 'browser',
    conditions: ['worker', 'module'],
    minify: true,
    // Stack traces show the names of functions.
    keepNames: true,
    logLevel: 'silent',
  }).catch((error: unknown) => {
    throw new ConfigError(`${name} cannot be bundled: ${(error as Error).message}`)
  })
  return Buffer.from(outputFiles[0]?.contents ?? []).toString('base64')
}
