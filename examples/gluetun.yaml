# All that web sends leaves through gluetun and its tunnel, and the port that
# your VPN provider forwards leads to web. Without gluetun, nothing leaves. Put
# gluetun's variables for your provider into gluetun.env, beside this file.
# For a torrent client, see docs/guides/vpn.md. Needs Compose 2.27.1 or later.
#
#   docker compose -p gluetun -f examples/gluetun.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    dns: 10.46.0.2 # gluetun's DNS server
    ports:
      - "8089:80" # for your LAN, past the tunnel
    networks:
      private:
        ipv4_address: 10.46.0.10
  gluetun:
    image: qmcgaw/gluetun:v3
    restart: unless-stopped
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    sysctls:
      net.ipv4.ip_forward: 1
    env_file: gluetun.env
    environment:
      VPN_PORT_FORWARDING: "on"
      # gluetun runs this for each port that the provider assigns. The whole
      # internet then reaches port 80 of web, so never name an admin page here.
      VPN_PORT_FORWARDING_UP_COMMAND: >-
        /bin/sh -ec 'iptables -t nat -F forwarded;
        for protocol in tcp udp; do
        iptables -t nat -A forwarded -p $$protocol --dport {{PORT}}
        -j DNAT --to 10.46.0.10:80;
        done'
    configs:
      - source: firewall
        target: /iptables/post-rules.txt
    networks:
      private:
        ipv4_address: 10.46.0.2
        driver_opts:
          group: vpn
      outside:

configs:
  firewall:
    content: |
      # Forward into the tunnel. Admit only replies and the forwarded port.
      iptables -A FORWARD -o tun0 -j ACCEPT
      iptables -A FORWARD -i tun0 -m conntrack --ctstate ESTABLISHED,RELATED,DNAT -j ACCEPT
      iptables -t nat -A POSTROUTING -o tun0 -j MASQUERADE
      iptables -t nat -N forwarded
      iptables -t nat -A PREROUTING -i tun0 -j forwarded
      # Forget the connections that began before these rules.
      iptables -t raw -A OUTPUT -j CT --zone 1
      iptables -t raw -A PREROUTING -j CT --zone 1

networks:
  private:
    driver: weft:latest
    driver_opts:
      egress: group:vpn
      mtu: 1320 # at most the tunnel's
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.46.0.0/24
  outside: # weft drops what gluetun forwards here before its rules are set
    driver: weft:latest
    ipam:
      driver: weft:latest
