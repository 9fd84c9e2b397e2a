copy_data
keep_running craton-server --data-dir data/c
craton-admin load data/earthquakes.ndjson --type Quake --stream net
cat >001_quakes.sql <<'SQL'
CREATE TABLE quakes (place text);
CREATE RULE quakes AS ON INSERT TO events DO ALSO INSERT INTO quakes VALUES (NEW.data->>'place');
SQL
craton-admin migrate --migration-file 001_quakes.sql
type_next
grep -q Hualian quakes.csv
grep -q Hualian default.sql
