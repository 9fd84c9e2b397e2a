prints '3 c' type_next
prints 4711 type_next
prints 10000 type_next
clustor keys create keys.json
prints true type_next
