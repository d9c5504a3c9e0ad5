#!/bin/sh -e
# Sets up etcd and Patroni on one of three nodes. The recipe begins where this ends.
me=$(hostname) ip=$(ip -4 -o address show eth1 | grep -o '192.168.56.1[1-3]')
systemctl stop etcd 'postgresql@*'
echo manual | tee /etc/postgresql/*/main/start.conf
cat >/etc/default/etcd <<END
ETCD_NAME=$me
ETCD_DATA_DIR=/var/lib/etcd/patroni
ETCD_LISTEN_PEER_URLS=http://$ip:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://$ip:2380
ETCD_LISTEN_CLIENT_URLS=http://$ip:2379
ETCD_ADVERTISE_CLIENT_URLS=http://$ip:2379
ETCD_INITIAL_CLUSTER=n1=http://192.168.56.11:2380,n2=http://192.168.56.12:2380,n3=http://192.168.56.13:2380
END
install -m 600 -o postgres /dev/null /etc/patroni/config.yml
cat >/etc/patroni/config.yml <<END
scope: db
name: $me
etcd3: {host: "$ip:2379"}
restapi: {listen: "0.0.0.0:8008", connect_address: "$ip:8008"}
bootstrap:
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 8, synchronous_mode: true, postgresql: {use_pg_rewind: true}}
postgresql:
  listen: 0.0.0.0:5432
  connect_address: $ip:5432
  data_dir: /var/lib/postgresql/patroni
  bin_dir: $(echo /usr/lib/postgresql/*/bin)
  pg_hba: [host all all samenet md5, host replication copier samenet md5]
  authentication: {superuser: {username: postgres, password: secret}, replication: {username: copier, password: secret}}
END
systemctl restart --no-block etcd patroni
