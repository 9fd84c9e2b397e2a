import { readFileSync } from 'node:fs'
import { packageFolder } from './run.js'

export const readPage = (file: string): string => readFileSync(packageFolder + file, 'utf8')

/** The blocks of code in one language. @throws when there is none: a test that types nothing would pass. */
export function blocksIn(text: string, language = 'sh'): string[] {
  const blocks = [...text.matchAll(/^```(\w*)\n([^]*?)^```/gm)].flatMap(([, named, block = '']) =>
    named === language ? block : [],
  )
  if (blocks.length === 0) throw new Error(`the page has no block of ${language}`)
  return blocks
}
