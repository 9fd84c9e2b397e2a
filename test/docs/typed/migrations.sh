mkdir drizzle
echo 'CREATE TABLE orders (item TEXT);' >drizzle/0000_init.sql
echo 'CREATE VIEW items AS SELECT item FROM orders;' >drizzle/views.sql
