# One network over several hosts, with values of your own. Hosts with the same
# VNI share one network, and with the same space one pool of addresses.
# Join the hosts (docs/clusters.md), and run this as root on each:
#
#   weft network create pool --overlay -o vni=4252 \
#       --subnet 10.52.0.0/16 --ipam-opt space=pool
#   docker compose -p space -f examples/cluster/space.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [pool]
    ports:
      - "8102:80" # at this host's address

networks:
  pool:
    external: true
