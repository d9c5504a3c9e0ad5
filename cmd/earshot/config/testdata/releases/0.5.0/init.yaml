# Written by `earshot init`. Every key: man earshot.yaml. After a change: earshot reload.
node: n1
listen: eth1
peers: [192.168.56.11]
form: false              # this node joins its cluster, and never creates another
http: 127.0.0.1:7441     # status page and metrics
services:
  web:
    interface: eth1
    initial: true    # the cluster's definition counts: `earshot service list`, `earshot service set`
    address: 192.168.56.20/24
    ports: [tcp/80, tcp/53, udp/53]
    udp_repeat: true    # DNS and NTP may answer twice, so a failover loses no request
    udp_timeout: 2s    # each request is a flow of its own
    # Without a health check, a dead server keeps its clients: earshot service set NAME check=http://127.0.0.1/
