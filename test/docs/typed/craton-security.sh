mkdir lib
mount --bind lib /var/lib
keep_running craton-server --data-dir /var/lib/craton
sed -i 's/SERIAL/0A1B/' "${blocks[0]}"
prints web.example type_next
