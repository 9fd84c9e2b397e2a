import { readProjectFile } from '../house/project.js'

/** The rows of those tables of docs/seed.md that have so many columns. */
export const seedRows = (columns: number): string[][] =>
  readProjectFile('docs/seed.md')
    .split('\n')
    .filter((line) => /^\| (?!Described|Part )/.test(line))
    .map((line) =>
      line
        .split('|')
        .slice(1, -1)
        .map((cell) => cell.trim()),
    )
    .filter((cells) => cells.length === columns)

/** What stands between backticks. */
export const quotedIn = (text: string): string[] =>
  [...text.matchAll(/`([^`]+)`/g)].map(([, name = '']) => name)
