import type { Command } from 'commander'
import { Argument } from 'commander'
import type { Shell } from '../completion-scripts.js'
import { completionScript, shells } from '../completion-scripts.js'
import type { CommandContext } from '../context.js'

/** `clustor completion SHELL`: prints what makes a shell complete commands and flags. */
export function addCompletion(program: Command, { output }: CommandContext): void {
  program
    .command('completion')
    .description('print a shell completion script')
    .addArgument(new Argument('<shell>', 'the shell').choices(shells))
    .action((shell: Shell) => {
      output.line(completionScript(program, shell))
    })
}
