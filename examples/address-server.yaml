# Containers on the host's LAN, with addresses, MTU and routes from the site's
# own plan. server.network is the server's name for that LAN. Its token is in
# the plugin's state directory: see docs/integrations.md. As root:
#
#   weft network create site --lan --ipam-opt server.network=lab \
#       --ipam-opt server=https://ipam.lab.example:8443
#   docker compose -p address-server -f examples/address-server.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [site]

networks:
  site:
    external: true
