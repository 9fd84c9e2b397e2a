/** The part of a JavaScript agent's world that runs inside the sandbox, as text: it makes `ctx`, keeps the agent's state and
 *  collects what a turn did. One call in and one text out for a turn without waiting: crossing the border is what costs. */
export const guestSource = `(agent, envText, stateText) => {
  const env = Object.freeze(JSON.parse(envText))
  const state = new Map(JSON.parse(stateText))
  let changes, sends, logs, calls, settled, waiting = new Map(), nextCall = 0, message, random
  const nativeRandom = Math.random
  Math.random = () => {
    if (random === undefined) return nativeRandom()
    random = (random + 0x6d2b79f5) | 0
    let t = Math.imul(random ^ (random >>> 15), 1 | random)
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296
  }
  const text = (value) => {
    const out = JSON.stringify(value === undefined ? null : value)
    if (out === undefined) throw new TypeError('a ' + typeof value + ' cannot be kept or sent')
    return out
  }
  const call = (request) => new Promise((resolve, reject) => {
    const id = nextCall++
    waiting.set(id, { resolve, reject })
    calls.push({ id, ...request })
  })
  const write = (key, value) => { changes.set(String(key), value) }
  const ctx = {
    env,
    get now() { return Date.now() },
    state: {
      get: (key) => { const t = state.get(String(key)); return t === undefined ? undefined : JSON.parse(t) },
      set: (key, value) => { const t = text(value); state.set(String(key), t); write(key, t) },
      delete: (key) => { state.delete(String(key)); write(key, null) },
      keys: (prefix = '') => [...state.keys()].filter((key) => key.startsWith(prefix)),
    },
    send: (to, content, options = {}) => {
      text(content)
      sends.push({ ...options, to: String(to), content: content === undefined ? null : JSON.parse(text(content)) })
    },
    reply: (content) => {
      answered = true
      sends.push({ to: message.sender, content: JSON.parse(text(content)), inReplyTo: message.message_id })
    },
    after: (afterMs, content) => { sends.push({ to: message.receiver, content: JSON.parse(text(content)), afterMs: Number(afterMs) }) },
    ask: (to, content) => call({ op: 'ask', to: String(to), content: JSON.parse(text(content)) }),
    fetch: async (url, { method = 'GET', headers = {}, body = null } = {}) => {
      const plain = body === null || typeof body === 'string' ? body : JSON.stringify(body)
      const answer = await call({ op: 'fetch', url: String(url), method, headers, body: plain })
      return { ...answer, ok: answer.status >= 200 && answer.status < 300, text: async () => answer.body, json: async () => JSON.parse(answer.body) }
    },
    log: (...parts) => { logs.push(parts.map((part) => (typeof part === 'string' ? part : text(part))).join(' ')) },
  }
  let answered
  globalThis.console = { log: ctx.log, info: ctx.log, warn: ctx.log, error: ctx.log, debug: ctx.log }
  const tool = () => {
    const { content } = message
    const named = content !== null && typeof content === 'object' && typeof content.tool === 'string'
    return named ? agent.tools?.[content.tool]?.run : undefined
  }
  const handle = () => {
    const run = tool()
    if (run !== undefined) return run(message.content.arguments ?? {}, ctx)
    return agent.default(message, ctx)
  }
  const describe = (error) => error instanceof Error ? error.name + ': ' + error.message + '\\n' + (error.stack ?? '') : String(error)
  const finish = (value) => {
    if (message.ask && !answered) ctx.reply(value)
    settled = { done: true, state: [...changes], sends, logs }
  }
  const take = () => {
    if (settled !== undefined) {
      if (settled.error !== undefined) throw new Error(settled.error)
      return JSON.stringify(settled)
    }
    const taken = calls
    calls = []
    return JSON.stringify({ done: false, calls: taken })
  }
  const begin = (input) => {
    const given = JSON.parse(input)
    message = given.message
    random = given.seed
    changes = new Map(); sends = []; logs = []; calls = []; settled = undefined; answered = false
    // Questions are counted in each turn, so that a turn that runs again finds its answers.
    nextCall = 0; waiting = new Map()
    const value = handle()
    if (value === null || typeof value !== 'object' || typeof value.then !== 'function') {
      finish(value)
      return take()
    }
    value.then(finish).catch((error) => { settled = { error: describe(error) } })
    return ''
  }
  const answer = (id, answerText) => {
    const { resolve, reject } = waiting.get(id)
    waiting.delete(id)
    const { value, error } = JSON.parse(answerText)
    if (error === undefined) resolve(value)
    else reject(new Error(error))
  }
  const describeTools = () => JSON.stringify(Object.entries(agent.tools ?? {}).map(([name, { description, inputSchema }]) => ({ name, description, inputSchema })))
  return { begin, answer, take, describeTools, hasHandler: () => typeof agent.default === 'function' }
}`
