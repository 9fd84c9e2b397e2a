// Prints the completion script of a program: node completion.mjs completion bash
import { completionScript, shells } from 'clustor/completion'
import { Argument, Command } from 'commander'

const program = new Command('shop')
program.command('orders').option('--unpaid')
program
  .command('completion')
  .addArgument(new Argument('<shell>').choices(shells))
  .action((shell) => console.log(completionScript(program, shell)))
program.parse()
