import type { SourceMapPayload } from 'node:module'
import path from 'node:path'
import { jsonLine } from 'clustor/service'
import type { BuildOptions } from 'esbuild'
import { ConfigError } from '../config/config.js'
import { appendSourceMap } from '../sandbox/script-format.js'

/** Makes one script of another one and what it imports, as agents run it, with its source map, in base64.
 *  @param name what messages call it; without `stdin`, the path of the script. */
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
    sourcemap: 'external',
    sourcesContent: false,
    // Nothing is written there. The paths in the source map are relative to this folder.
    outdir: source.stdin?.resolveDir ?? path.dirname(name),
    logLevel: 'silent',
  }).catch((error: unknown) => {
    throw new ConfigError(`${name} cannot be bundled: ${(error as Error).message}`)
  })
  const textOf = (ending: string): string =>
    outputFiles.find((file) => file.path.endsWith(ending))?.text ?? ''
  return Buffer.from(appendSourceMap(textOf('.js'), trimSourceMap(textOf('.js.map')))).toString(
    'base64',
  )
}

/** Keeps what a stack trace needs, and leaves out where the author's packages are installed. */
function trimSourceMap(text: string): string {
  const { version, sources, mappings } = JSON.parse(text) as SourceMapPayload
  const files = sources.map((file) => file?.replace(/^.*\/node_modules\//, 'node_modules/'))
  return jsonLine({ version, sources: files, names: [], mappings }).trimEnd()
}
