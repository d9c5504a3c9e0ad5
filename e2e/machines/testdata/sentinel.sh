#!/bin/sh -e
# Sets up Redis and Sentinel on one of three nodes, with n1 as the primary. The recipe begins where this ends.
systemctl stop redis-sentinel redis-server
cat >>/etc/redis/redis.conf <<END
bind * -::*
requirepass secret
masterauth secret
END
[ "$(hostname)" = n1 ] || echo 'replicaof 192.168.56.11 6379' >>/etc/redis/redis.conf
cat >/etc/redis/sentinel.conf <<END
dir /var/lib/redis
requirepass secret
sentinel monitor db 192.168.56.11 6379 2
sentinel auth-pass db secret
sentinel down-after-milliseconds db 5000
sentinel failover-timeout db 15000
END
systemctl enable --now redis-server redis-sentinel
