# IPv4 and IPv6, fixed addresses, a range for the others, and an address that a
# machine outside Docker already uses.
#
#   docker compose -p addresses -f examples/addresses.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "8091:80"
    networks:
      lab:
        ipv4_address: 10.42.0.10
        ipv6_address: fd42::10
  cache:
    image: redis:alpine
    restart: unless-stopped
    networks: [lab]

networks:
  lab:
    driver: weft:latest
    enable_ipv6: true
    driver_opts:
      mtu: "1400"
      com.docker.network.bridge.name: lab0
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.42.0.0/24
          ip_range: 10.42.0.128/25
          gateway: 10.42.0.254
          aux_addresses:
            printer: 10.42.0.129
        - subnet: fd42::/64
