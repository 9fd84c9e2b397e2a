import { readFileSync } from 'node:fs'
import { journal, packageFolder } from './run.js'

export const readPage = (file: string): string => readFileSync(packageFolder + file, 'utf8')

/** The blocks of code in one language. @throws when there is none: a test that types nothing would pass. */
export function blocksIn(text: string, language = 'sh'): string[] {
  const blocks = [...text.matchAll(/^```(\w*)\n([^]*?)^```/gm)].flatMap(([, named, block = '']) =>
    named === language ? block : [],
  )
  if (blocks.length === 0) throw new Error(`the page has no block of ${language}`)
  return blocks
}

/** The commands in prose and tables that a test file is to run and has not, each as `page: command`. */
export async function untyped(typist: ReturnType<typeof typistOf>): Promise<string[]> {
  // The helper belongs to the tests of the engine, which its package does not export.
  const { untypedInProduct } = (await import(
    `${packageFolder}../../../dist/test/docs/inline.js`
  )) as { untypedInProduct: (product: string, typed: readonly string[]) => string[] }
  return untypedInProduct('ceptra', journal).filter((line) => typistOf(line) === typist)
}

const typistOf = (line: string): 'recovery' | 'runbook' =>
  line.includes('disaster_recovery.md: ') ? 'recovery' : 'runbook'
