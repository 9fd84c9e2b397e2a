# Starts Debian's PostgreSQL on its default port. It refuses to run as root, so it gets another user id.
as_postgres() { unshare --user --map-user=1000 "/usr/lib/postgresql/15/bin/$1" "${@:2}"; }
as_postgres initdb --pgdata postgres-data --username postgres --auth-host scram-sha-256 --no-sync
as_postgres pg_ctl --pgdata postgres-data --log postgres.log --options "-k $PWD" --wait start
as_superuser() { PGHOST=$HOME PGUSER=postgres "$@"; }
