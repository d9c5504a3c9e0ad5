node: n1
listen: 192.168.56.11:7440
peers: [192.168.56.11, 192.168.56.12]
services:
  web:
    interface: eth1
    ports: [80]
