ln -s "$ROOT/node_modules/better-sqlite3" node_modules/
