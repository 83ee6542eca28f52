# Pi-hole, Home Assistant and Plex, each with its own address on the LAN, as if
# each were a machine. No ports are published, so none collide, and the
# discovery of devices (multicast) works. With host_access, the host reaches
# them too.
#
#   docker compose -p home-lab -f examples/home-lab.yaml up -d
services:
  pihole:
    image: pihole/pihole:latest
    restart: unless-stopped
    environment:
      TZ: Europe/Berlin
      FTLCONF_webserver_api_password: change me
    volumes:
      - pihole:/etc/pihole
    networks:
      lan:
        ipv4_address: 192.168.1.241 # set this as DNS server in the router

  homeassistant:
    image: ghcr.io/home-assistant/home-assistant:stable
    restart: unless-stopped
    environment:
      TZ: Europe/Berlin
    volumes:
      - homeassistant:/config
    networks:
      lan:
        ipv4_address: 192.168.1.242 # http://192.168.1.242:8123

  plex:
    image: plexinc/pms-docker:latest
    restart: unless-stopped
    environment:
      TZ: Europe/Berlin
    volumes:
      - plex:/config
      - media:/data
    networks:
      lan:
        ipv4_address: 192.168.1.243 # http://192.168.1.243:32400/web

networks:
  lan:
    driver: weft:latest
    driver_opts:
      mode: macvlan
      parent: ${PARENT:-eth0}
      host_access: "true"
    ipam:
      driver: weft:latest
      config:
        - subnet: 192.168.1.0/24
          gateway: 192.168.1.1 # the router
          ip_range: 192.168.1.240/29 # outside the router's DHCP range

volumes:
  pihole:
  homeassistant:
  plex:
  media:
