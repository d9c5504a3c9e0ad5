# One file for every node: node defaults to the host name, and listen can name
# an interface. docs/config.md explains every key.
listen: eth1:7440
peers: [192.168.56.11:7440, 192.168.56.12:7440, 192.168.56.13:7440]
key_file: /etc/earshot/key     # from `earshot keygen`, the same on every node
# http: 127.0.0.1:7441         # the status page and the metrics

services:
  web:
    address: 192.168.56.20/24  # shared by all nodes; no machine's own
    interface: eth1
    ports: [tcp/80, tcp/443]
    # check: {http: "http://127.0.0.1/alive.html", interval: 1s, fall: 2}
    # fallback: refuse         # no node passes its check: refuse at once, rather than answer all the same
