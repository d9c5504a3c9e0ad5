# Written by `earshot join`. Every key: man earshot.yaml. After a change: earshot reload.
node: n2
listen: eth1
peers: [192.168.56.11]
form: false              # this node joins its cluster, and never creates another
http: 127.0.0.1:7441     # status page and metrics
lease: 1s
# The cluster has the services: `earshot service list`.
