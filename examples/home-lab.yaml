# Pi-hole, Home Assistant and Plex, each with its own address on the LAN, as if
# each were a machine. No ports are published, so none collide, and the
# discovery of devices (multicast) works. With host_access, the host reaches
# them too.
#
# Matter needs IPv6, which all four containers take from the router. If its
# firewall lets the internet in by IPv6, or you have no Matter devices, remove
# the service matter, enable_ipv6 and the second subnet.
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

  matter:
    image: ghcr.io/matter-js/python-matter-server:stable
    restart: unless-stopped
    sysctls:
      # accept the routes to Thread devices
      net.ipv6.conf.default.accept_ra_rt_info_max_plen: 64
    volumes:
      - matter:/data
    networks:
      lan:
        ipv4_address: 192.168.1.244 # in Home Assistant: ws://matter:5580/ws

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
    enable_ipv6: true
    driver_opts:
      mode: macvlan
      parent: ${PARENT:-eth0}
      host_access: "true"
      com.docker.network.advertise_addr_nmsgs: "0" # faster starts
    ipam:
      driver: weft:latest
      config:
        - subnet: 192.168.1.0/24
          gateway: 192.168.1.1 # the router
          ip_range: 192.168.1.240/29 # outside the router's DHCP range
        - subnet: fec0:7766:1::/64 # placeholders, not your prefix: keep this

volumes:
  pihole:
  homeassistant:
  matter:
  plex:
  media:
