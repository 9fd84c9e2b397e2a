import { readFileSync } from 'node:fs'
import { inPackage } from './commands.js'

/** The code blocks of a page, in their order. */
export const blocksOf = (page: string): { language: string; text: string }[] =>
  [...readFileSync(inPackage(page), 'utf8').matchAll(/^```(\w*)\n(.*?)^```/gms)].map(
    ([, language = '', text = '']) => ({ language, text }),
  )

/** What a page tells its reader to type. */
export const scriptOf = (page: string): string =>
  blocksOf(page)
    .filter(({ language }) => language === 'sh')
    .map(({ text }) => text)
    .join('')

/** The commands in prose and tables that a test file is to run and its journal lacks, each as `page: command`. */
export async function untyped(
  typist: ReturnType<typeof typistOf>,
  journal: readonly string[],
): Promise<string[]> {
  // The helper belongs to the tests of the engine, which its package does not export.
  const { untypedInProduct } = (await import(inPackage('../../../dist/test/docs/inline.js'))) as {
    untypedInProduct: (product: string, typed: readonly string[]) => string[]
  }
  return untypedInProduct('caxton', journal).filter((line) => typistOf(line) === typist)
}

function typistOf(line: string): 'upgrade-apt' | 'pages' | 'runbook' {
  if (/: (apt-get|systemctl) /.test(line)) return 'upgrade-apt'
  return line.includes('README.md: ') ? 'pages' : 'runbook'
}
