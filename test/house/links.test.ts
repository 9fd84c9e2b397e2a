import { existsSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import {
  missingFrom,
  packageRoot,
  projectFileExists,
  projectFiles,
  readProjectFile,
} from './project.js'

const topLevel = ['README.md', 'CHANGELOG.md', 'SECURITY.md'].filter(projectFileExists)

interface Link {
  readonly page: string
  readonly target: string
}

const proseOf = (page: string): string => readProjectFile(page).replace(/```[\s\S]*?```/g, '')

function linksOf(page: string): Link[] {
  return [...proseOf(page).matchAll(/\]\(([^)\s]+)\)/g)].map(([, target = '']) => ({
    page,
    target,
  }))
}

/** Heading anchors as the usual renderers make them. */
const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .trim()
    .replace(/\s/g, '-')

function anchorsOf(page: string): string[] {
  return [...readProjectFile(page).matchAll(/^#+ (.+)$/gm)].map(([, heading = '']) =>
    anchorOf(heading),
  )
}

function isBroken({ page, target }: Link): boolean {
  if (/^[a-z]+:/.test(target)) return false
  const [file = '', anchor] = target.split('#')
  const linked = file === '' ? page : path.join(path.dirname(page), decodeURIComponent(file))
  if (!existsSync(path.join(packageRoot, linked))) return true
  if (anchor === undefined || !linked.endsWith('.md')) return false
  return !anchorsOf(linked).includes(anchor)
}

test('every relative link of a page leads to a file and a heading', (t) => {
  const pages = [...topLevel, ...projectFiles(['docs', 'src/services', 'examples'], ['.md'])]

  const broken = pages.flatMap(linksOf).filter(isBroken)

  t.deepEqual(
    broken.map(({ page, target }) => `${page}: ${target}`),
    [],
  )
})

test('no link leads to the section that contains it', (t) => {
  const pages = [...topLevel, ...projectFiles(['docs', 'src/services', 'examples'], ['.md'])]

  const circular = pages.flatMap((page) =>
    proseOf(page)
      .split(/^(?=#+ )/m)
      .flatMap((section) => {
        const [heading = ''] = /^#+ (.+)/.exec(section)?.slice(1) ?? []
        return section.includes(`](#${anchorOf(heading)})`) ? `${page}: ${heading}` : []
      }),
  )

  t.deepEqual(circular, [])
})

test('the two indexes lead to every page', (t) => {
  const indexes = ['docs/README.md', 'docs/internals.md']
  const listed = indexes.flatMap(linksOf).map(({ target }) => path.join('docs', target))

  t.deepEqual(
    projectFiles(['docs'], ['.md']).filter((page) => !listed.includes(page)),
    [],
  )
})

test('every page and npm script that the docs or the sources name exists', (t) => {
  const { scripts } = JSON.parse(readProjectFile('package.json')) as { readonly scripts: object }
  const named = (pattern: RegExp, files: readonly string[]): string[] =>
    files.flatMap((file) => readProjectFile(file).match(pattern) ?? [])
  const sources = projectFiles(['src', 'native'], ['.ts', '.h', '.cc'])

  const pages = named(/docs\/(guide|reference|explanation)\/[\w-]+\.md/g, sources)
  const commands = named(/(?<=npm run )\w[\w:-]*/g, projectFiles(['docs'], ['.md']))

  t.deepEqual(missingFrom(pages, projectFiles(['docs'], ['.md'])), [])
  t.deepEqual(missingFrom(commands, Object.keys(scripts)), [])
})
