import { readProjectFile } from '../house/project.js'

export interface Block {
  readonly language: string
  readonly text: string
}

/** Blocks in these languages are diagrams, or show what a program prints or stores. */
export const isOutput = ({ language }: Block): boolean =>
  ['', 'text', 'json', 'mermaid'].includes(language)

const blocksIn = (markdown: string): Block[] =>
  [...markdown.matchAll(/^ *```(.*)\n([^]*?)^ *```/gm)].map(([, language = '', text = '']) => ({
    language,
    text,
  }))

/** The sections of docs/guide/deploy.md that containers.test.ts types. */
const containerSections = /^## A container image$[^]*?^## Kubernetes$[^]*?(?=^## )/m

/** Leaves out the blocks of `containerBlocks`. */
export const blocksOf = (page: string): Block[] =>
  blocksIn(readProjectFile(page).replace(containerSections, ''))

export const containerBlocks = (page: string): Block[] =>
  blocksIn(containerSections.exec(readProjectFile(page))?.[0] ?? '')
