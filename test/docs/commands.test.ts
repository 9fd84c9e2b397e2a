import test from 'ava'
import type { Command } from 'commander'
import { addBench } from '../../bench/command.js'
import { CommandContext } from '../../src/cli/context.js'
import { createProgram } from '../../src/cli/program.js'
import { run } from '../../src/cli/run.js'
import { projectFiles, readProjectFile } from '../house/project.js'
import { blocksOf, isOutput } from './blocks.js'
import { pages } from './pages.js'

const program = createProgram(CommandContext.of(process), run, [addBench])

/** The words of a command line that name neither a command nor one of its flags. Capitals stand for anything. */
function unknownWords(command: Command, words: readonly string[]): string[] {
  const [first = '', ...rest] = words
  if (command.commands.length > 0 && /^[a-z]/.test(first)) {
    return first.split(/\\?\|/).flatMap((name) => {
      const below = command.commands.find((each) => [each.name(), ...each.aliases()].includes(name))
      return below === undefined ? name : unknownWords(below, rest)
    })
  }
  const known = ['--help', '--json', ...command.options.map(({ long }) => long)]
  return (words.join(' ').match(/--[a-z-]+/g) ?? []).filter((flag) => !known.includes(flag))
}

test('every command and flag that the prose of a page names exists', (t) => {
  const files = [...pages, ...projectFiles(['deploy'], ['.yml', '.toml'])]

  // What ends with v1 is a label that keys are derived with.
  const wrong = files.flatMap((page) =>
    [...readProjectFile(page).matchAll(/`(?:npx )?clustor ([^`\n]+)(?<! v1)`/g)].flatMap(
      ([whole, line = '']) =>
        unknownWords(program, line.split(' ')).map((word) => `${page}: ${word} in ${whole}`),
    ),
  )

  t.deepEqual(wrong, [])
  t.deepEqual(unknownWords(program, ['nodes', 'list|lost', '--quick']), ['--quick', 'lost'])
})

test('the help of every command, and of every group of them, ends with examples', (t) => {
  const check = (command: Command): void => {
    let help = ''
    command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp()
    t.regex(help, /\nExamples:\n {2}clustor /, command.name())
    command.commands.forEach(check)
  }

  check(program)
})

test('every npm script that a page names exists', (t) => {
  const { scripts } = JSON.parse(readProjectFile('package.json')) as { scripts: object }

  for (const page of pages) {
    for (const [whole, name = ''] of readProjectFile(page).matchAll(
      /npm run (\w[\w:-]*)(?![\w:-]| -w)/g,
    )) {
      t.true(name in scripts, `${page}: ${whole}`)
    }
  }
})

test('no command stands in a block of output, where no test would type it', (t) => {
  // "clustor log append" labels a row in the output of the disk benchmark.
  const command =
    /^\s*(\$|clustor(?! log append)|craton-\w+|npm|npx|curl|sudo|import|const|await) /m

  for (const page of pages) {
    for (const { text } of blocksOf(page).filter(isOutput)) t.notRegex(text, command, page)
  }
})
