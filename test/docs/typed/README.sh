copy_data
type_until 'class Counter'
stop_nodes
prints 'made the total 5; read: 5' type_next
npm start
prints 'hello again' type_next
prints '3 c' type_next
clustor keys create keys.json
prints true type_next
