# Reads any log and answers what is broken.
app: incident-desk
agents:
  intake:
    file: intake.js
    description: turns log lines into patterns with their numbers
  detect:
    file: detect.js
    description: tells errors and bursts from the usual
  desk:
    file: desk.js
    description: keeps one incident per cause and answers what is broken
    priority: high
  explain:
    file: explain.js
    description: says what a cause means and what helps
    # Optional: the chat completions URL of an OpenAI-compatible server.
    env:
      MODEL_URL: ${DESK_MODEL_URL:-}
      MODEL: ${DESK_MODEL:-}
    hosts: ['${DESK_MODEL_URL:-}']
    secrets:
      ${DESK_MODEL_URL:-}: { authorization: 'Bearer ${DESK_MODEL_KEY}' }
  notify:
    file: notify.js
    description: posts critical incidents to DESK_WEBHOOK_URL
    priority: low
    env:
      WEBHOOK_URL: ${DESK_WEBHOOK_URL:-}
    hosts: ['${DESK_WEBHOOK_URL:-}']
