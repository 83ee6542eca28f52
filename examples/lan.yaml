# Containers on the LAN, each with its own address. With the built-in driver,
# the "driver:" lines, mode, parent and host_access differ.
#
#   docker compose -p lan -f examples/lan.yaml up -d
services:
  dns:
    image: nginx:alpine
    restart: unless-stopped
    networks:
      lan:
        ipv4_address: 192.168.1.230
  web:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "8094:80" # at the host's address, too
    networks: [lan]
  cache:
    image: redis:alpine
    restart: unless-stopped
    networks: [inside]

networks:
  lan:
    driver: weft:latest
    driver_opts:
      mode: macvlan
      parent: auto # the interface in that subnet; or eth0, eth0.10 (VLAN 10)
      host_access: "true"
      com.docker.network.advertise_addr_nmsgs: "0" # faster starts
    ipam:
      driver: weft:latest
      config:
        - subnet: 192.168.1.0/24
          gateway: 192.168.1.1 # the LAN's router
          ip_range: 192.168.1.224/28 # outside the LAN's DHCP range
  inside:
    driver: weft:latest
    ipam:
      driver: weft:latest
