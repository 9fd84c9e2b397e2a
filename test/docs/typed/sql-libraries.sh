install_sqlite
clustor dev
