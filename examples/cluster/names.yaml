# Containers that find each other by name on several hosts: "web.host2" is the
# container of "web" on host2. Each host needs `weft install --docker-socket`.
# Join the hosts (docs/clusters.md), and run this as root on each:
#
#   weft network create named --overlay -o dns=true \
#       --subnet 10.54.0.0/16 --gateway 10.54.0.1
#   docker compose -p cluster-names -f examples/cluster/names.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [named]
    dns: [10.54.0.1] # the gateway above
    ports:
      - "8104:80"

networks:
  named:
    external: true
