clustor security init-ca --cluster orders --out ca
clustor security issue --ca ca --as node/n1 --out identity
type_toml() { clustor start --config "$1" --identity identity --validate; }
