#!/usr/bin/env bash
# as-user.sh COMMAND…: runs a command in the checkout with TMPDIR on a tmpfs, and without the rights of root.
# Root runs it as `nobody`, in a copy whose path has a space: that user may not be able to reach the checkout itself.
set -eu
[[ ! -d /dev/shm ]] || export TMPDIR=/dev/shm
((EUID == 0)) || exec "$@"

home=$(mktemp -d '/var/tmp/clustor user.XXXXXX')
trap 'rm -rf "$home"' EXIT
mkdir "$home/bin" "$home/clustor"
cp "$(node -p process.execPath)" "$home/bin"
tar -c --format=posix --exclude=./build/native . | tar -x -C "$home/clustor"
chown -hR nobody: "$home"
cd "$home/clustor"
setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups \
  env -i HOME="$home" TMPDIR="${TMPDIR:-/tmp}" PATH="$home/bin:/usr/local/bin:/usr/bin:/bin" "$@"
