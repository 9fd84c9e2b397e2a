# The text of `clustor dev` is kept, because the page tells the reader to use it.
npm() {
  case $* in
    start) keep_running node "$main" dev ;;
    *) echo "not run here: npm $*" ;;
  esac
}
# Node.js 20 has no driver of its own.
node -e "require('node:sqlite')" 2>/dev/null || install_sqlite

type_until 'bench fsync'
retry grep -q Ctrl-C "$said"
started=$said

# A few writes show that the command works.
sed -i 's/$/ --operations 5 --rounds 1/' "${blocks[0]}"
prints Verdict type_next

grep -qF "$(grep -o 'sql shop "CREATE.*' "${blocks[0]}")" "$started"
prints tea type_next

leader=$(awk '/ leader / { print $1 }' ~/printed)
kill_leader=$(grep "kill -9 .* # $leader$" "$started")
eval "$kill_leader"
prints hello type_next
grep -q tea ~/printed
grep -q cake ~/printed
