# The JavaScript blocks are one program, which ends by closing its log.
type_js() {
  cat "$1" >>main.js
  if grep -qF 'log.close()' "$1"; then prints '1002 3' node main.js; fi
}
