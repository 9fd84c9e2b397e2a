# The JavaScript blocks are two programs, which end by closing their client and their node.
type_js() {
  cat "$1" >>main.js
  if grep -qF 'client.close()' "$1"; then prints 'led by 10.0.0.7:8080' node main.js; rm main.js; fi
  if grep -qF 'node.close()' "$1"; then prints 'total 5' node main.js; fi
}
clustor dev
