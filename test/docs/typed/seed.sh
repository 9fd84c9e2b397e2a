# The page starts its own cluster.
