import { randomUUID } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import type { InputOptions } from 'clustor/service'
import { InputFile, addInputFlags, parseExactJson } from 'clustor/service'
import type { Command } from 'commander'
import type { Message } from '../state/types.js'
import { ApiClient, ApiError } from './api-client.js'
import { askStreamed } from './ask-stream.js'
import { readCount } from './flags.js'
import { print } from './output.js'
import { batchLines } from './line-batches.js'

const demoLog = new URL('../../examples/incident-desk/demo.log', import.meta.url)
const linesMax = 500

interface SendFlags extends InputOptions {
  readonly demo?: boolean
  readonly file?: string
  readonly conversationId?: string
  readonly lines: number
}

export function messageCommands(program: Command): void {
  const sendCommand = program
    .command('send')
    .description('send a message to an agent')
    .argument('<agent>', 'NAME, NAME/KEY or capability:NAME')
    .argument('[text]', 'text or JSON; - reads standard input and sends its lines in batches')
    .option('--demo', 'send the sample log')
    .option('--file <file>', 'send this text or JSON file as one message, up to 8 MiB')
    .option('--conversation-id <id>', 'continue this conversation')
    .option('--lines <count>', 'lines of standard input per message', readCount, linesMax)
  addInputFlags(sendCommand, { onError: 'continue' }).action(send)
  program
    .command('ask')
    .description('ask an agent and wait for its answer')
    .argument('<agent>', 'NAME, NAME/KEY or capability:NAME')
    .argument('[text]', 'text or JSON; - reads standard input')
    .option('--file <file>', 'send this text or JSON file as one message, up to 8 MiB')
    .option('--conversation-id <id>', 'continue this conversation')
    .option('--encoding <name>', 'of the file or standard input (default: UTF-8)')
    .option('--stream', 'print what the agent writes while it works, and wait up to 10 minutes')
    .action(ask)
}

async function send(
  agent: string,
  text: string | undefined,
  flags: SendFlags,
  command: Command,
): Promise<void> {
  const api = ApiClient.of(command)
  const conversation = flags.conversationId ?? randomUUID()
  if (flags.demo !== true && (text ?? flags.file) === undefined) {
    command.error('error: specify a message: text, - for standard input, --file or --demo')
  }
  const isSplit = flags.file !== undefined && flags.format !== undefined
  const name =
    flags.demo === true
      ? fileURLToPath(demoLog)
      : text === '-'
        ? text
        : isSplit
          ? flags.file
          : undefined
  const input = name === undefined ? null : await InputFile.open(name, flags, { note })
  const isStream = input !== null
  const contents = isStream ? batchLines(input, flags.lines) : [await contentOf(text, flags)]
  let messages = 0
  let lines = 0
  let queued = 0
  let after: string | undefined
  for await (const content of contents) {
    const receipt = await sendOne(api, {
      receiver: agent,
      content,
      conversation_id: conversation,
      after,
    })
    // The next request goes to another node if this one dies, and must not overtake what is queued here.
    after = receipt.queued === true ? receipt.message_id : undefined
    if (receipt.queued === true) queued += 1
    messages += 1
    lines += isStream ? String(content).split('\n').length : 1
  }
  const skipped = input?.skippedCount ?? 0
  if (skipped > 0) process.exitCode = 1
  print(command, { conversation_id: conversation, messages, lines, queued, skipped }, () => {
    const amount = isStream
      ? `${counted(lines, 'line')} in ${counted(messages, 'message')}`
      : 'sent'
    console.log(`${amount}, conversation ${conversation}`)
    if (queued > 0)
      console.error(
        `${counted(queued, 'message')} queued on this node alone, until it reaches a majority`,
      )
  })
}

function note(message: string): void {
  console.error(`caxton: ${message}`)
}

const counted = (count: number, what: string): string => `${count} ${what}${count === 1 ? '' : 's'}`

/** Repeats what met a full mailbox or a change of leader, under the same id: it is taken once. */
async function sendOne(
  api: ApiClient,
  message: object,
): Promise<{ message_id: string; queued?: true }> {
  const body = { ...message, message_id: randomUUID() }
  for (let tries = 0; ; tries += 1) {
    try {
      return await api.post('/v1/messages', body)
    } catch (error) {
      if (!(error instanceof ApiError) || ![429, 503].includes(error.status) || tries >= 100)
        throw error
      await new Promise((resolve) => setTimeout(resolve, 200))
    }
  }
}

async function ask(
  agent: string,
  text: string | undefined,
  flags: Pick<SendFlags, 'conversationId' | 'file' | 'encoding'> & { readonly stream?: boolean },
  command: Command,
): Promise<void> {
  if ((text ?? flags.file) === undefined)
    command.error('error: specify a question: text, - for standard input, or --file')
  const conversation = flags.conversationId ?? randomUUID()
  const question = {
    // The client tries the next node when one dies under the request, and the id makes that count once.
    message_id: randomUUID(),
    receiver: agent,
    content: await contentOf(text, flags),
    conversation_id: conversation,
  }
  const api = ApiClient.of(command)
  const isLive = flags.stream === true && command.optsWithGlobals().json !== true
  const { answer, shown } =
    flags.stream === true
      ? await askStreamed(api, question, (text) => isLive && process.stdout.write(text))
      : { answer: await api.post<Message>('/v1/ask', question), shown: '' }
  if (answer.performative === 'failure') process.exitCode = 1
  print(command, answer, ({ content }) => {
    if (shown !== '') console.log()
    if (shown !== '' && (content === shown || content === null)) return
    console.log(typeof content === 'string' ? content : JSON.stringify(content, null, 2))
  })
  // On standard error, so that the answer alone goes into a pipe.
  console.error(`\nconversation ${answer.conversation_id}`)
}

/** What looks like a JSON object or array is sent as one. */
export async function contentOf(
  given: string | undefined,
  flags: Pick<SendFlags, 'file' | 'encoding'>,
): Promise<unknown> {
  const name = flags.file ?? (given === '-' ? given : undefined)
  const file = name === undefined ? null : await InputFile.open(name, flags, { note })
  const text = (await file?.text()) ?? given ?? ''
  if (!/^\s*[{[]/.test(text)) return text
  const warnings = new Set<string>()
  try {
    const place = { lineNumber: 1, position: 1 }
    return parseExactJson(text, place, {
      warn: (_, finding, advice) => warnings.add(`${finding}; ${advice}`),
    }).value
  } catch {
    return text
  } finally {
    warnings.forEach(note)
  }
}
