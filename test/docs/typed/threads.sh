type_next
prints 'shop 7 has 1' type_next
