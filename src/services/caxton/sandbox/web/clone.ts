import 'core-js/stable/structured-clone.js'
