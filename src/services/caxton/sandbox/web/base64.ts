import 'core-js/stable/atob.js'
import 'core-js/stable/btoa.js'
