source "$ROOT/test/docs/typed/with-postgres.sh"
type_sql() { as_superuser psql --set ON_ERROR_STOP=1 --file "$1"; }
type_toml() { craton-server --config "$1" --data-dir data --validate; }
