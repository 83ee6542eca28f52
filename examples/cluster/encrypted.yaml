# One network over several hosts, which nobody on the way can read or change.
# Use it over the internet, and for sites whose hosts do not all reach each
# other. Join the hosts (docs/clusters.md), and run this as root on each:
#
#   weft network create secure --overlay --encrypted
#   docker compose -p encrypted -f examples/cluster/encrypted.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [secure]
    ports:
      - "8103:80" # at this host's address

networks:
  secure:
    external: true
