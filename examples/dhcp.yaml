# Containers with addresses from the LAN's router, which needs no special
# settings. `weft ps` shows the addresses. As root:
#
#   weft network create lan --lan
#   docker compose -p dhcp -f examples/dhcp.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    container_name: dhcp-web # the router lists this name
    ports:
      - "8092:80"
    networks: [lan]

networks:
  lan:
    external: true
