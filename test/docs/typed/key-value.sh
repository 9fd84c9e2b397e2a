# The JavaScript blocks are one program, which ends by closing its client.
type_js() {
  cat "$1" >>main.js
  if grep -qF 'client.close()' "$1"; then prints 'led by 10.0.0.7:8080' node main.js; fi
}
clustor dev
