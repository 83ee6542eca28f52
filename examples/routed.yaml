# No address translation: the LAN's router has a route to 10.44.0.0/24 through
# this host. The LAN reaches the container at its own address, on port 80 only.
#
#   docker compose -p static-route -f examples/routed.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "80"
    networks:
      routed:
        ipv4_address: 10.44.0.10

networks:
  routed:
    driver: weft:latest
    driver_opts:
      com.docker.network.bridge.gateway_mode_ipv4: routed
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.44.0.0/24
