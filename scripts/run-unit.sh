# bash scripts/run-unit.sh SERVICE: stands in for systemd in tests. It runs the command of an installed unit with the unit's user,
# directory and environment, but without its sandbox.
set -e
unit=/usr/lib/systemd/system/$1.service
setting() { sed -n "s/^$1=-\?//p" "$unit"; }
user=$(setting User)
directory=$(setting WorkingDirectory)
cd "${directory:-/}"
set -a
HOME=$(getent passwd "$user" | cut -d: -f6)
if [[ -e $(setting EnvironmentFile) ]]; then source "$(setting EnvironmentFile)"; fi
eval "exec setpriv --reuid=$user --regid=$user --clear-groups $(setting ExecStart)"
