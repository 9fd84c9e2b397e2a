# The TypeScript block is the body of a test, for a program that prints a line and keeps running.
echo "console.log('ready'); setInterval(() => {}, 1000)" >shop.js
type_ts() {
  {
    echo "import { ProcessCluster } from 'clustor/testing'; const t = undefined"
    cat "$1"
    echo 'await shop.remove()'
  } | esbuild --loader=ts >main.js
  node main.js
}
