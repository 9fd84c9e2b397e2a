import { readProjectFile } from '../house/project.js'

export interface Block {
  readonly language: string
  readonly text: string
}

/** Blocks in these languages are diagrams, or show what a program prints or stores. */
export const isOutput = ({ language }: Block): boolean =>
  ['', 'text', 'json', 'mermaid'].includes(language)

export const blocksOf = (page: string): Block[] =>
  [...readProjectFile(page).matchAll(/^ *```(.*)\n([^]*?)^ *```/gm)].map(
    ([, language = '', text = '']) => ({ language, text }),
  )
