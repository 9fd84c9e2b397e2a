copy_data
type_until 'bench fsync'
# A few writes show that the command works.
sed -i 's/$/ --operations 5 --rounds 1/' "${blocks[0]}"
