# Containers on a bridge that the host already has: here br0, with the address
# 10.43.0.1 and the LAN's network interface as a port. weft never changes it.
# The subnet is the LAN's. Choose an ip_range that the LAN's DHCP server does
# not use.
#
#   docker compose -p bridge -f examples/existing-bridge.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [lan]

networks:
  lan:
    driver: weft:latest
    driver_opts:
      bridge: br0
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.43.0.0/24
          gateway: 10.43.0.1
          ip_range: 10.43.0.128/25
