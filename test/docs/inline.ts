import { projectFiles, readProjectFile } from '../house/project.js'

const programs = [
  ...[
    'clustor',
    'craton-\\w+',
    'npm',
    'npx',
    'node',
    'make',
    'bash',
    'git',
    'curl',
    'sudo',
    'kill',
  ],
  ...['ceptra', 'dr_cutover', 'bootstrapper', 'telemetry_guard', 'spec_sync', 'caxton'],
  ...['systemctl', 'journalctl', 'systemd-analyze', 'apt', 'apt-get', 'dpkg', 'docker', 'podman'],
  ...['kubectl', 'promtool', 'openssl', 'psql', 'chmod', 'ulimit', 'nm'],
]

// What ends with v1 is a label that keys are derived with.
const command = new RegExp(`^(\\w+=\\S+ )*(${programs.join('|')}) .*(?<! v1)$`)

/** The commands in the prose and the tables of a page. `a\|b` counts as two, and `[optional]` words as given. */
export function inlineCommands(page: string): string[] {
  const prose = readProjectFile(page).replaceAll(/^ *```[^]*?^ *```/gm, '')
  return [...prose.matchAll(/`([^`]+)`/g)]
    .map(([, quoted = '']) => quoted.replaceAll(/[[\]]/g, '').replaceAll(/\s+/g, ' '))
    .filter((quoted) => command.test(quoted))
    .flatMap(alternatives)
}

function alternatives(line: string): string[] {
  const [choice] = /\S+\\\|\S+/.exec(line) ?? []
  return choice?.split('\\|').flatMap((word) => alternatives(line.replace(choice, word))) ?? [line]
}

/** These build, test or measure a checkout for minutes each, so `npm run test:checkout` types them. */
export const isOfCheckout = (line: string): boolean =>
  /^(\w+=\S+ )*(npm (?!install --global)|npx ava|make |bash \.ci|node src|nm |apt-get install g\+\+|clustor bench )/.test(
    line,
  )

/** The inline commands of some pages that no line of a journal begins with, each as `page: command`. */
export function untypedIn(pages: readonly string[], journal: readonly string[]): string[] {
  const typed = [...new Set(journal)].flatMap(simpleCommands)
  const isTyped = (said: string): boolean => typed.some((line) => beginsWith(line, said))
  return pages.flatMap((page) =>
    [...new Set(inlineCommands(page))]
      .filter((said) => !isOfCheckout(said) && !simpleCommands(said).every(isTyped))
      .map((said) => `${page}: ${said}`),
  )
}

/** The same for all pages of a product. @public Its tests import this by path. */
export const untypedInProduct = (product: string, journal: readonly string[]): string[] =>
  untypedIn(projectFiles([`src/services/${product}`], ['.md']), journal)

const simpleCommands = (script: string): string[] => script.split(/\n *|; | && | \\?\| /)

const wordsOf = (line: string): string[] =>
  line
    .replaceAll(/['"]/g, '')
    .replaceAll(/\$\(.*?\)/g, (substitution) => substitution.replaceAll(' ', ''))
    .replace(/^(sudo |npx |\/usr\/bin\/)+/, '')
    .split(/\s+/)

/** Whether a typed line begins with what a page says. Capitals and … stand for any value. */
function beginsWith(typed: string, said: string): boolean {
  const words = wordsOf(typed)
  return wordsOf(said).every((word, at) => patternOf(word).test(words[at] ?? ''))
}

function patternOf(word: string): RegExp {
  const literal = word.replaceAll(/[^\w…-]/g, '\\$&')
  if (word.startsWith('-')) return new RegExp(`^${literal}(=|$)`)
  return new RegExp(`^(?!--)${literal.replaceAll(/\b[A-Z][A-Z_]*\b…?|…/g, '.+')}$`)
}
