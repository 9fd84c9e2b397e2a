import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'

import { packageRoot, readProjectFile } from '../house/project.js'

/** The recorded releases, oldest first, each named by its commit or tag. */
export const releases = JSON.parse(readProjectFile('test/releases/releases.json')) as string[]

export const fixturePath = (release: string, name: string): string =>
  path.join(packageRoot, 'test/releases/fixtures', release, name)

/** The releases for which a fixture was recorded: an early release lacks the later products, and a later one has only the
 *  scenarios whose format has changed. */
export function releasesWith(name: string): string[] {
  const found = releases.filter((release) => existsSync(fixturePath(release, name)))
  if (found.length === 0) throw new Error(`no release has ${name}`)
  return found
}

/** The lines of a recorded list. */
export const recordedList = (release: string, name: string): string[] =>
  readFileSync(fixturePath(release, name), 'utf8').trimEnd().split('\n')

export function unpack(archive: string, directory: string): void {
  execFileSync('tar', ['-xzf', archive, '-C', directory, '--no-same-owner'])
}

/** Leaves out the disk reserve, which is zeros and is made again at the next start. */
export function pack(directory: string, archive: string): void {
  const anonymous = ['--owner=0', '--group=0', '--numeric-owner', '--sort=name']
  const flags = ['--exclude=.reserve', '--exclude=*.sock', '--use-compress-program=gzip -9n']
  execFileSync('tar', ['-cf', archive, ...anonymous, ...flags, '-C', directory, '.'])
}
