# Containers with addresses from the LAN's router, which needs no special
# settings. `weft ps` shows the addresses.
#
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
    driver: weft:latest
    driver_opts:
      mode: macvlan
      parent: ${PARENT:-eth0}
      host_access: "true"
    ipam:
      driver: weft:latest
      options: # Compose 2.0 to 5.5.0 drops these: docs/older-engines.md
        dhcp: ${PARENT:-eth0} # the interface that leads to the router
