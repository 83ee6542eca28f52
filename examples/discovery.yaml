# Home Assistant on a bridge finds the LAN's devices, and wakes them. The LAN
# finds what containers announce at the host's address and the published port.
#
#   docker compose -p discovery -f examples/discovery.yaml up -d
services:
  homeassistant:
    image: ghcr.io/home-assistant/home-assistant:stable
    restart: unless-stopped
    ports:
      - "8124:8123" # the LAN is told 8124
    networks: [home]

networks:
  home:
    driver: weft:latest
    driver_opts:
      discovery: mdns,ssdp,wol
      discovery_types: default,_zigate._tcp # the usual ones, and one more
    ipam:
      driver: weft:latest
