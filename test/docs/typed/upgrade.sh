clustor dev
type_until 'usesGate'
stop_nodes
prints EUR type_next
