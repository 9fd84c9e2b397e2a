# Every key is explained in /usr/lib/caxton/docs/configuration.md
node:
  data_dir: /var/lib/caxton
# Addresses that other machines reach need certificates: /usr/lib/caxton/docs/security.md
api:
  listen: 127.0.0.1:8080
metrics:
  listen: 127.0.0.1:9090
coordination:
  cluster:
    bind_addr: 127.0.0.1:7946
