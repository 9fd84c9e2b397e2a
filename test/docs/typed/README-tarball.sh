# The tutorial's project has installed the tarball. Only that package is used.
rm -r node_modules
main=$PWD/../shop/node_modules/.bin/clustor
source "$ROOT/test/docs/typed/README.sh"
