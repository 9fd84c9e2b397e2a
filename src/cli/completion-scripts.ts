import type { Command } from 'commander'
import type { CompletedCommand, CompletedFlag, Word } from './completion.js'
import { describeCommands, flatten } from './completion.js'

/** Writes the script that completes a program. It knows all words by itself: starting the program for every tab would be slow,
 *  and shells would have to run what stands in an unfinished command line. */
export const completionScripts = { bash: bashScript, zsh: zshScript, fish: fishScript } as const

export type Shell = keyof typeof completionScripts
/** The names of the shells for which a completion script exists. */
export const shells = Object.keys(completionScripts) as Shell[]

/** `clustor/completion`: the script with which a shell completes a program that is built with commander. */
export const completionScript = (program: Command, shell: Shell): string =>
  completionScripts[shell](describeCommands(program))

function bashScript(program: CompletedCommand): string {
  const [name = ''] = program.names
  const list = (words: readonly Word[]): string => quote(words.map(({ text }) => text).join(' '))
  return `# bash completion of ${name}
_${name}() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD-1]}
  local at= word choices= flags=
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$at $word" in
${stepCases(program)}
    esac
  done
  case $at in
${commandCases(program, list)}
  esac
  [[ $current == -* ]] && choices=$flags
  # Where there is nothing to choose from, the shell completes file names.
  COMPREPLY=($(compgen -W "$choices" -- "$current"))
}
complete -o default -F _${name} ${name}`
}

function zshScript(program: CompletedCommand): string {
  const [name = ''] = program.names
  const list = (words: readonly Word[]): string =>
    `(${words.map(({ text, description }) => quote(`${text}:${description}`)).join(' ')})`
  return `#compdef ${name}
_${name}() {
  local at= word previous=$words[CURRENT-1] current=$words[CURRENT]
  local -a flags choices
  for word in \${words[2,CURRENT-1]}; do
    case "$at $word" in
${stepCases(program)}
    esac
  done
  case $at in
${commandCases(program, list)}
  esac
  if [[ $current == -* ]]; then _describe -o flag flags
  elif (( $#choices )); then _describe word choices
  else _files
  fi
}
if [[ $funcstack[1] == _${name} ]]; then _${name} "$@"; else compdef _${name} ${name}; fi`
}

/** Lines that go from one command to the next, whichever of its names is used. */
function stepCases(program: CompletedCommand): string {
  const steps = flatten(program).flatMap((parent) =>
    parent.commands.map(({ path, names }) => {
      const patterns = names.map((name) => quote(`${parent.path} ${name}`))
      return `      ${patterns.join('|')}) at=${quote(path)} ;;`
    }),
  )
  return steps.join('\n')
}

/** What each command offers, and what the flag before the cursor asks for instead. */
function commandCases(program: CompletedCommand, list: (words: readonly Word[]) => string): string {
  const cases = flatten(program).map(({ path, words, flags }) => {
    const flagWords = flags.map(({ long, description }) => ({ text: long, description }))
    const values = flags.flatMap((flag) => valueCase(flag, list))
    const asked = values.length === 0 ? '' : `\n      case $previous in ${values.join(' ')} esac`
    return `    ${quote(path)})\n      choices=${list(words)} flags=${list(flagWords)}${asked} ;;`
  })
  return cases.join('\n')
}

function valueCase(
  { long, short, values }: CompletedFlag,
  list: (words: readonly Word[]) => string,
): readonly string[] {
  if (values === null) return []
  const names = short === undefined ? long : `${long}|-${short}`
  return [`${names}) choices=${list(values.map((text) => ({ text, description: '' })))} ;;`]
}

const quote = (text: string): string => `'${text.replaceAll("'", String.raw`'\''`)}'`

function fishScript(program: CompletedCommand): string {
  const [name = ''] = program.names
  const steps = flatten(program).flatMap((parent) =>
    parent.commands.map(({ path, names }) => {
      const patterns = names.map((each) => fishQuote(`${parent.path} ${each}`))
      return `            case ${patterns.join(' ')}\n                set at ${fishQuote(path)}`
    }),
  )
  const lines = flatten(program).flatMap((command) => {
    const start = `complete -c ${name} -n ${fishQuote(`__${name}_at ${fishQuote(command.path)}`)}`
    return [
      ...(command.words.length > 0 ? [`${start} -f`] : []),
      ...command.words
        .filter(({ text }) => !text.startsWith('-'))
        .map((word) => `${start} -a ${fishQuote(word.text)} -d ${fishQuote(word.description)}`),
      ...command.flags.map((flag) => `${start} ${fishFlag(flag)}`),
    ]
  })
  return `# fish completion of ${name}
function __${name}_at
    set -l at ''
    for word in (commandline -opc)[2..]
        switch "$at $word"
${steps.join('\n')}
        end
    end
    test "$at" = "$argv[1]"
end
${lines.join('\n')}`
}

function fishFlag({ long, short, values, description }: CompletedFlag): string {
  const names = short === undefined ? long.slice(2) : `${long.slice(2)} -s ${short}`
  const offered =
    values === null || values.length === 0 ? '' : ` -f -a ${fishQuote(values.join(' '))}`
  return `-l ${names}${values === null ? '' : ' -r'}${offered} -d ${fishQuote(description)}`
}

const fishQuote = (text: string): string =>
  `'${text.replaceAll('\\', String.raw`\\`).replaceAll("'", String.raw`\'`)}'`
