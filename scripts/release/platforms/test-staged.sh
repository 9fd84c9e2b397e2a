#!/bin/sh
# Tests the packages in artifacts/ on this machine, without a compiler: first installed into an empty project, then the tests
# of the log in the checkout, with the staged binary.
#   sh scripts/release/platforms/test-staged.sh darwin-arm64
set -eu
checkout=$PWD
package=$checkout/artifacts/npm/$1

cd "$(mktemp -d)"
npm init --yes >/dev/null
npm install --install-links "$package" "$checkout"/artifacts/clustor-*.tgz
cp "$checkout/scripts/release/platforms/check.mjs" .
node check.mjs

cd "$checkout"
npm ci --ignore-scripts
node scripts/compile.mjs .
cp -R "$package" "node_modules/clustor-$1"
npx ava 'dist/test/wal/*.test.js'
