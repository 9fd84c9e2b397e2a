import test from 'ava'
import type { Command } from 'commander'
import { createProgram } from '../cli/program.js'

const allOf = (command: Command): Command[] => [command, ...command.commands.flatMap(allOf)]

/** Reads a line as the command would, and does nothing. @throws what it would refuse. */
function parse(line: string): void {
  const program = createProgram()
  for (const command of allOf(program)) {
    command.exitOverride().configureOutput({ writeErr: () => undefined })
    if (command.commands.length === 0 || command.name() === 'upgrade')
      command.action(() => undefined)
  }
  program.parse(line.replace(/ [<>#].*/, '').match(/"[^"]*"|(\$\(.*?\)|\S)+/g) ?? [], {
    from: 'user',
  })
}

test('the help of every command explains it and its flags, and has examples that it accepts', (t) => {
  for (const command of allOf(createProgram())) {
    let help = ''
    command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp()
    const lines = help.match(/(?<=^ {2}caxton ).*/gm) ?? []

    t.true(lines.length > 0 && command.description() !== '', help)
    t.true(
      command.options.every(({ description }) => description !== ''),
      help,
    )
    for (const line of lines) t.notThrows(() => parse(line), line)
  }
})
