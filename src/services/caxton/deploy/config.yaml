# Every key is explained in /usr/lib/caxton/docs/configuration.md
node:
  data_dir: /var/lib/caxton
coordination:
  cluster:
    # An address that other machines reach needs certificates: /usr/lib/caxton/docs/security.md
    bind_addr: 127.0.0.1:7946
