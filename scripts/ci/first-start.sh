#!/usr/bin/env bash
# Runs `npm start -- --once` in a copy of the checkout without packages, to find one that scripts/packages.mjs leaves out.
# The copy gets the compiled addon.
set -eu -o pipefail
copy=$(mktemp -d '/var/tmp/clustor start.XXXXXX')
trap 'rm -rf "$copy"' EXIT
tar -c --format=posix --exclude=src/services \
  .npmrc package.json package-lock.json tsconfig.json bench data native scripts src build/Release/clustor.node |
  tar -x -C "$copy"
cd "$copy"
npm_config_prefer_offline=true npm start -- --once
