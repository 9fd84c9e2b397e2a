# The blocks are one program, which keeps running.
type_js() { cat "$1" >>program.js; }
while ((${#blocks[@]} > 0)); do type_next; done
echo "console.log('ready')" >>program.js
keep_running node program.js
prints shop curl -s 127.0.0.1:26020/v1/tenants
prints 'two shelves are empty' curl -s 127.0.0.1:26020/readyz
prints 'Shelf 7 is empty' curl -s 127.0.0.1:26020/clustor/v1/why
prints 'Shelf 7' curl -s '127.0.0.1:26020/clustor/v1/pages/stock?about=7'
