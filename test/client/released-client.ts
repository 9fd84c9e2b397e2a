/** The client of a release, compiled from this repository's history. It needs no addon. */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'

import ts from 'typescript'

import type { Client } from '../../src/client/client.js'

/** What every release has. Its errors are not instances of this build's ClustorError. */
export type AnyClient = Pick<Client, 'keyValue' | 'subscribe' | 'close'>

export interface ClientClass {
  connect(options: { readonly endpoints: readonly string[] }): Promise<AnyClient>
}

const compilerOptions = { module: ts.ModuleKind.ES2022, target: ts.ScriptTarget.ES2022 }
const loaded = new Map<string, Promise<ClientClass>>()

/** False in a shallow clone and in an unpacked archive. */
export const hasRelease = (commit: string): boolean =>
  spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`]).status === 0

export function releasedClient(commit: string): Promise<ClientClass> {
  const client = loaded.get(commit) ?? load(commit)
  loaded.set(commit, client)
  return client
}

async function load(commit: string): Promise<ClientClass> {
  // Inside the checkout, so that the modules find its node_modules.
  const directory = mkdtempSync(path.resolve('dist', 'released-client-'))
  try {
    compile(commit, 'src/client.js', directory)
    const entry = pathToFileURL(path.join(directory, 'src/client.js')).href
    return ((await import(entry)) as { readonly Client: ClientClass }).Client
  } finally {
    rmSync(directory, { recursive: true })
  }
}

/** Compiles a module and everything that it imports. */
function compile(commit: string, module: string, directory: string): void {
  const file = path.join(directory, module)
  if (existsSync(file)) return
  const source = execFileSync('git', ['show', `${commit}:${module.replace(/js$/, 'ts')}`])
  const { outputText } = ts.transpileModule(source.toString(), { compilerOptions })
  mkdirSync(path.dirname(file), { recursive: true })
  writeFileSync(file, outputText)
  for (const [, imported = ''] of outputText.matchAll(/from '(\.[^']+)'/g)) {
    compile(commit, path.posix.join(path.posix.dirname(module), imported), directory)
  }
}
