# Builds the binaries of all platforms on Linux x64, stages the packages, and tests those packages on a machine of each kind.
# Started by hand; it publishes nothing. It has been linted but never run (docs/reference/packaging.md).
name: release

on:
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  stage:
    name: build and stage
    runs-on: ubuntu-24.04
    # Debian 12 has gcc 12, and a glibc whose headers keep the binaries usable on older systems.
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v6
      - uses: mamba-org/setup-micromamba@v3
        with: { environment-name: zig, create-args: -c conda-forge zig=0.15.2, init-shell: none }
      - name: Install the cross compilers
        run: |
          apt-get update
          apt-get install -y cmake g++-aarch64-linux-gnu qemu-user
          echo "$MAMBA_ROOT_PREFIX/envs/zig/bin" >> "$GITHUB_PATH"
      - run: npm ci
      - run: npm run build
      - run: npm run build:release
      - run: npm run test:runtimes
      - run: npm run release:stage
      - uses: actions/upload-artifact@v6
        with: { name: packages, path: artifacts, if-no-files-found: error }

  test:
    name: ${{ matrix.package }}
    needs: stage
    runs-on: ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        package:
          - linux-x64-gnu
          - linux-arm64-gnu
          - linux-x64-musl
          - linux-arm64-musl
          - darwin-x64
          - darwin-arm64
          - win32-x64-msvc
        include:
          - { package: linux-x64-gnu, runner: ubuntu-24.04 }
          - { package: linux-arm64-gnu, runner: ubuntu-24.04-arm }
          - { package: linux-x64-musl, runner: ubuntu-24.04 }
          - { package: linux-arm64-musl, runner: ubuntu-24.04-arm }
          - { package: darwin-x64, runner: macos-15-intel }
          - { package: darwin-arm64, runner: macos-15 }
          - { package: win32-x64-msvc, runner: windows-2022 }
    steps:
      - uses: actions/checkout@v6
      - uses: actions/download-artifact@v7
        with: { name: packages, path: artifacts }
      - uses: actions/setup-node@v6
        with: { node-version: 26 }
      - if: ${{ !endsWith(matrix.package, 'musl') }}
        run: sh scripts/release/platforms/test-staged.sh ${{ matrix.package }}
      # The actions need glibc for their own Node.js, so Alpine runs in docker and not as the job's container.
      - if: ${{ endsWith(matrix.package, 'musl') }}
        run: >
          docker run --rm -v "$PWD":/clustor -w /clustor node:26-alpine
          sh scripts/release/platforms/test-staged.sh ${{ matrix.package }}
