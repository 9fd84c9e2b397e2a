copy_data
craton-server() { if [[ $* == *--validate ]]; then command craton-server "$@"; else keep_running env craton-server "$@"; fi; }
craton=$ROOT/src/services/craton
cp "$craton/deploy/config.toml" .
sed -n '/^CREATE TABLE/,/excluded/p' "$craton/README.md" >001_quakes.sql
node --eval "import('$craton/dist/cli/help.js').then(({ examples }) => console.log(examples.join('\n')))" >examples.sh
blocks=("$PWD/examples.sh")
