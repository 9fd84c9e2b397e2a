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
