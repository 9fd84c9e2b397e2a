leave_out 'npm install' 'it builds this checkout and runs these tests'
mkdir data
cp "$ROOT/data/earthquakes.ndjson" data
clustor dev
