type_until 'partitions move'
start_node 4 --join 127.0.0.1:26021
