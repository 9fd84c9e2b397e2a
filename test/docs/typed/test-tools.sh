# craton's campaign cannot start PostgreSQL in this user namespace. CI runs it with fewer seeds.
type_until CRATON_CAMPAIGN_SEEDS
blocks=("${blocks[@]:1}")
