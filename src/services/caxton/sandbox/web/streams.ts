import './text.js'
import 'web-streams-polyfill/polyfill'
