# the rules of node 1
sudo iptables -A INPUT -d 192.168.56.20 -i eth1 -p tcp --dport 80 -j CLUSTERIP --new \
  --hashmode sourceip-sourceport --clustermac 01:00:5e:00:38:14 --total-nodes 2 --local-node 1
iptables -A INPUT -d 192.168.56.20 -i eth1 -p tcp -m multiport --dports 443,8000:8010 -j CLUSTERIP
ip addr add 192.168.56.20/24 dev eth1
echo +2 > /proc/net/ipt_CLUSTERIP/192.168.56.20
iptables -A INPUT -d 192.168.56.21 -s 10.0.0.0/8 -i eth1 -j CLUSTERIP --new --hashmode sourceip
iptables -A INPUT -d $VIP -j CLUSTERIP --new
iptables -A INPUT -p tcp --dport 22 -j ACCEPT
