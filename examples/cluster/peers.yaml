# One network over several hosts. The first host chooses the subnet.
# Join the hosts (docs/clusters.md), and run this as root on each:
#
#   weft network create blue --overlay
#   docker compose -p peers -f examples/cluster/peers.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [blue]
    ports:
      - "8101:80" # at this host's address

networks:
  blue:
    external: true
