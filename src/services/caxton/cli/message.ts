import { randomUUID } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { text as textOf } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import type { Command } from 'commander'
import type { Message } from '../state/types.js'
import { ApiClient, ApiError } from './api-client.js'
import { readCount } from './flags.js'
import { print } from './output.js'
import { batchLines } from './line-batches.js'

const demoLog = new URL('../../examples/incident-desk/demo.log', import.meta.url)
const linesMax = 500

interface SendFlags {
  readonly demo?: boolean
  readonly file?: string
  readonly conversationId?: string
  readonly lines: number
}

export function messageCommands(program: Command): void {
  program
    .command('send')
    .description('send a message to an agent')
    .argument('<agent>')
    .argument('[text]', 'text or JSON; - reads standard input and sends its lines in batches')
    .option('--demo', 'send the sample log')
    .option('--file <file>', 'send this text or JSON file as one message, up to 8 MiB')
    .option('--conversation-id <id>', 'continue this conversation')
    .option('--lines <count>', 'lines of standard input per message', readCount, linesMax)
    .action(send)
  program
    .command('ask')
    .description('ask an agent and wait for its answer')
    .argument('<agent>')
    .argument('[text]', 'text or JSON; - reads standard input')
    .option('--file <file>', 'send this text or JSON file as one message, up to 8 MiB')
    .option('--conversation-id <id>', 'continue this conversation')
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
  const isStream = flags.demo === true || text === '-'
  const input = flags.demo === true ? createReadStream(fileURLToPath(demoLog)) : process.stdin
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
  print(command, { conversation_id: conversation, messages, lines, queued }, () => {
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
  flags: Pick<SendFlags, 'conversationId' | 'file'>,
  command: Command,
): Promise<void> {
  if ((text ?? flags.file) === undefined)
    command.error('error: specify a question: text, - for standard input, or --file')
  const conversation = flags.conversationId ?? randomUUID()
  const answer = await ApiClient.of(command).post<Message>('/v1/ask', {
    // The client tries the next node when one dies under the request, and the id makes that count once.
    message_id: randomUUID(),
    receiver: agent,
    content: await contentOf(text, flags),
    conversation_id: conversation,
  })
  if (answer.performative === 'failure') process.exitCode = 1
  print(command, answer, ({ content }) => {
    console.log(typeof content === 'string' ? content : JSON.stringify(content, null, 2))
  })
  // On standard error, so that the answer alone goes into a pipe.
  console.error(`\nconversation ${answer.conversation_id}`)
}

async function contentOf(
  text: string | undefined,
  { file }: Pick<SendFlags, 'file'>,
): Promise<unknown> {
  if (file !== undefined) return read(new TextDecoder().decode(await readFile(file)))
  return read(text === '-' ? await textOf(process.stdin) : (text ?? ''))
}

/** What looks like a JSON object or array is sent as one. */
function read(text: string): unknown {
  if (!/^\s*[{[]/.test(text)) return text
  try {
    return JSON.parse(text) as unknown
  } catch {
    return text
  }
}
