/** The part of a JavaScript agent's world that runs inside the sandbox, as text: it makes `ctx`, keeps the agent's state and
 *  collects what a turn did. One call in and one text out for a turn without waiting: crossing the border is what costs. */
export const guestSource = `(agent, envText, stateText) => {
  const env = Object.freeze(JSON.parse(envText))
  const state = new Map(JSON.parse(stateText))
  let changes, sends, notices = [], calls, settled, waiting = new Map(), nextCall = 0, message, random, cancels, timers
  const nativeRandom = Math.random
  const sfc32 = (s) => {
    const t = (s[0] + s[1] + s[3]) | 0
    s[3] = (s[3] + 1) | 0
    s[0] = s[1] ^ (s[1] >>> 9)
    s[1] = (s[2] + (s[2] << 3)) | 0
    s[2] = (((s[2] << 21) | (s[2] >>> 11)) + t) | 0
    return t
  }
  Math.random = () => {
    if (random === undefined) return nativeRandom()
    if (typeof random === 'string') random = [0, 8, 16, 24].map((start) => parseInt(random.slice(start, start + 8), 16) | 0)
    if (typeof random === 'object') return ((sfc32(random) >>> 5) * 67108864 + (sfc32(random) >>> 6)) / 9007199254740992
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
  const copy = (value) => typeof value === 'string' ? value : JSON.parse(text(value))
  const call = (request) => new Promise((resolve, reject) => {
    const id = nextCall++
    waiting.set(id, { resolve, reject })
    calls.push({ id, ...request })
  })
  const write = (key, value) => { changes.set(String(key), value) }
  const notify = (notice) => { if (notices.push(notice) > 200) notices.shift() }
  const said = (text) => [{ role: 'user', content: { type: 'text', text } }]
  const ctx = {
    env,
    get key() {
      const slash = message.receiver.startsWith('capability:') ? -1 : message.receiver.indexOf('/')
      return slash < 0 ? undefined : message.receiver.slice(slash + 1)
    },
    get now() { return Date.now() },
    state: {
      get: (key) => { const t = state.get(String(key)); return t === undefined ? undefined : JSON.parse(t) },
      set: (key, value) => { const t = text(value); state.set(String(key), t); write(key, t) },
      delete: (key) => { state.delete(String(key)); write(key, null) },
      keys: (prefix = '') => [...state.keys()].filter((key) => key.startsWith(prefix)),
    },
    send: (to, content, options = {}) => {
      sends.push({ ...options, to: String(to), content: copy(content) })
    },
    reply: (content) => {
      answered = true
      sends.push({ to: message.sender, content: copy(content), inReplyTo: message.message_id })
    },
    after: (afterMs, content, { id = message.message_id + '#' + ++timers } = {}) => {
      sends.push({ to: message.receiver, content: copy(content), afterMs: Number(afterMs), timer: String(id) })
      return String(id)
    },
    cancel: (id) => {
      sends = sends.filter(({ timer }) => timer !== String(id))
      ;(cancels ??= []).push(String(id))
    },
    ask: (to, content) => call({ op: 'ask', to: String(to), content: copy(content) }),
    fetch: async (url, { method = 'GET', headers = {}, body = null } = {}) => {
      const plain = body === null || typeof body === 'string' ? body : JSON.stringify(body)
      const answer = await call({ op: 'fetch', url: String(url), method, headers, body: plain })
      return { ...answer, ok: answer.status >= 200 && answer.status < 300, text: async () => answer.body, json: async () => JSON.parse(answer.body) }
    },
    log: (...parts) => { notify(parts.map((part) => (typeof part === 'string' ? part : text(part))).join(' ')) },
    progress: (progress, total, message) => { notify({ progress, total, message }) },
    sample: (given) => call({ op: 'sample', params: { maxTokens: 1000, ...(typeof given === 'string' ? { messages: said(given) } : given) } }),
    elicit: (message, requestedSchema) => call({ op: 'elicit', params: { message, requestedSchema } }),
  }
  let answered
  globalThis.console = { log: ctx.log, info: ctx.log, warn: ctx.log, error: ctx.log, debug: ctx.log }
  const tool = () => {
    const { content } = message
    const named = content !== null && typeof content === 'object' && typeof content.tool === 'string'
    return named ? agent.tools?.[content.tool]?.run : undefined
  }
  const variablesOf = (template, path) => {
    const wanted = template.split('/'), given = path.split('/'), variables = {}
    const fits = (part, position) => {
      if (!part.startsWith('{')) return part === given[position]
      variables[part.slice(1, -1)] = decodeURIComponent(given[position])
      return true
    }
    return wanted.length === given.length && wanted.every(fits) ? variables : null
  }
  const mcp = {
    prompt: async ({ name, given }) => {
      const made = await agent.prompts[name].get(given, ctx)
      return typeof made === 'string' ? said(made) : made
    },
    read: async ({ path }) => {
      for (const [template, resource] of Object.entries(agent.resources ?? {})) {
        const variables = variablesOf(template, path)
        if (variables !== null) return { mimeType: resource.mimeType, value: await resource.read(variables, ctx) }
      }
      return {}
    },
    complete: ({ list, name, argument }) => agent[list]?.[name]?.complete?.[argument.name]?.(argument.value, ctx) ?? [],
  }
  const handle = () => {
    if (message.caller !== undefined && message.content?.mcp !== undefined) return mcp[message.content.mcp](message.content)
    const run = tool()
    if (run !== undefined) return run(message.content.arguments ?? {}, ctx)
    return agent.default(message, ctx)
  }
  const describe = (error) => error instanceof Error ? error.name + ': ' + error.message + '\\n' + (error.stack ?? '') : String(error)
  const finish = (value) => {
    if (message.ask && !answered) ctx.reply(value)
    settled = { kind: 'done', state: [...changes], sends, cancels, notices }
  }
  const take = () => {
    if (settled !== undefined) {
      if (settled.error !== undefined) throw new Error(settled.error)
      return JSON.stringify(settled)
    }
    return JSON.stringify({ kind: 'waiting', calls: calls.splice(0), notices: notices.splice(0) })
  }
  const begin = (messageText, seed) => {
    message = JSON.parse(messageText)
    random = seed; cancels = undefined; timers = 0
    changes = new Map(); sends = []; notices = []; calls = []; settled = undefined; answered = false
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
  const listOf = (offered, needs, more) => Object.entries(offered ?? {}).map(([name, offer]) => {
    if (needs !== null && typeof offer[needs] !== 'function') throw new Error(name + ' has no function ' + needs)
    return { name, description: offer.description, ...more(offer) }
  })
  const offers = () => {
    if (typeof agent.default !== 'function') throw new Error('it has no "export default (message, ctx) => …"')
    return JSON.stringify({
      tools: listOf(agent.tools, null, ({ inputSchema }) => ({ inputSchema })),
      prompts: listOf(agent.prompts, 'get', (prompt) => ({ arguments: listOf(prompt.arguments, null, ({ required }) => ({ required: required === true })) })),
      resources: listOf(agent.resources, 'read', ({ mimeType }) => ({ mimeType })),
    })
  }
  return { begin, answer, take, offers }
}`
