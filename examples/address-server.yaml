# Containers on the LAN, with addresses from the site's own plan. The server
# also supplies subnet, gateway, MTU and routes. Its token is not here, but in
# the plugin's state directory: see docs/addresses.md.
#
#   docker compose -p address-server -f examples/address-server.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [lab]

networks:
  lab:
    driver: weft:latest
    driver_opts:
      mode: macvlan
      parent: ${PARENT:-eth0}
    ipam:
      driver: weft:latest
      options: # Compose 2.0 to 5.5.0 drops these: docs/older-engines.md
        server: ${IPAM_SERVER:-https://ipam.lab.example:8443}
        server.network: lab # the server's name for the network
