clustor dev
prints 'protect reads' type_next
