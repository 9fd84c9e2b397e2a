# Builds the binaries of every platform and stages the packages of a release. Started by hand.
#
# UNTESTED: nobody has run this workflow yet. The two linux-*-gnu binaries are built and tested by `npm run build:prebuilds --
# --all` and `npm run test:runtimes` on a developer's machine; musl and macOS have never been compiled, and for Windows the
# core does not compile yet (docs/explanation/native.md, "Operating systems"), so that job is expected to fail and fails nothing else.
name: prebuilds

on:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  glibc:
    name: linux-x64 and linux-arm64, glibc
    runs-on: ubuntu-22.04
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 20 }
      - run: sudo apt-get update && sudo apt-get install -y g++-12 g++-12-aarch64-linux-gnu qemu-user
      - name: gcc 12 under the names that the scripts use
        run: |
          sudo ln -sf /usr/bin/g++-12 /usr/local/bin/g++
          sudo ln -sf /usr/bin/gcc-12 /usr/local/bin/gcc
          for tool in gcc g++; do
            sudo ln -sf "/usr/bin/aarch64-linux-gnu-$tool-12" "/usr/local/bin/aarch64-linux-gnu-$tool"
          done
      - run: npm ci
      - run: npm run build:prebuilds -- --all
      - run: npm run test:runtimes
      - uses: actions/upload-artifact@v4
        with: { name: prebuilds-glibc, path: prebuilds, if-no-files-found: error }

  musl:
    name: linux-${{ matrix.arch }}, musl (untested)
    runs-on: ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { arch: x64, runner: ubuntu-22.04 }
          - { arch: arm64, runner: ubuntu-22.04-arm }
    steps:
      - uses: actions/checkout@v4
      # A container action would need glibc for its own Node.js; docker run does not.
      - run: >
          docker run --rm -v "$PWD":/clustor -w /clustor node:20-alpine
          sh -c "apk add --no-cache python3 make g++ linux-headers && npm ci && npm run build:prebuilds && npm test -- ava"
      - uses: actions/upload-artifact@v4
        with:
          { name: 'prebuilds-musl-${{ matrix.arch }}', path: prebuilds, if-no-files-found: error }

  macos:
    name: darwin-${{ matrix.arch }} (untested)
    runs-on: ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { arch: arm64, runner: macos-14 }
          - { arch: x64, runner: macos-13 }
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 20 }
      - run: npm ci
      - run: npm run build:prebuilds
      - run: npm test -- ava
      - uses: actions/upload-artifact@v4
        with:
          { name: 'prebuilds-darwin-${{ matrix.arch }}', path: prebuilds, if-no-files-found: error }

  windows:
    name: win32-x64 (untested, not expected to compile yet)
    runs-on: windows-2022
    continue-on-error: true
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 20 }
      # Without scripts: "prepare" would compile, and its failure hide the message of the next step.
      - run: npm ci --ignore-scripts
      - run: npm run build:prebuilds
      - run: npm test -- ava
      - uses: actions/upload-artifact@v4
        with: { name: prebuilds-win32-x64, path: prebuilds, if-no-files-found: error }

  stage:
    name: one package for each platform that was built
    needs: [glibc, musl, macos, windows]
    if: ${{ !cancelled() && needs.glibc.result == 'success' }}
    runs-on: ubuntu-22.04
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with: { node-version: 20 }
      - run: npm ci --ignore-scripts
      - uses: actions/download-artifact@v4
        with: { pattern: 'prebuilds-*', path: prebuilds, merge-multiple: true }
      - run: node scripts/compile.mjs
      - run: npm run release:stage -- --partial
      - uses: actions/upload-artifact@v4
        with: { name: packages, path: artifacts }
