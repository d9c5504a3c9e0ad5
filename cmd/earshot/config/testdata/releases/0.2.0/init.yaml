# Written by `earshot init`. Every key: man earshot.yaml. After a change: earshot reload.
node: n1
listen: eth1
peers: [192.168.56.11]
form: false              # this node joins its cluster, and never founds another
http: 127.0.0.1:7441     # status page and metrics
services:
  web:
    interface: eth1
    address: 192.168.56.20/24
    ports: [tcp/80, tcp/53]
    # check: http://127.0.0.1/    # judge the server, too: if it fails, the other nodes take over
