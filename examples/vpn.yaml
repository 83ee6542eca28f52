# All that web sends leaves through the container vpn and its WireGuard tunnel.
# Without that container, nothing leaves. Put your provider's wg0.conf beside
# this file. Needs Compose 2.27.1 or later.
#
#   docker compose -p vpn -f examples/vpn.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    dns: 1.1.1.1 # a public address, asked through the tunnel
    ports:
      - "8096:80"
    networks: [private]
  vpn:
    image: lscr.io/linuxserver/wireguard:latest # any with wg, iproute2, iptables
    restart: unless-stopped
    init: true
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun] # for wireguard-go
    sysctls:
      net.ipv4.ip_forward: 1
    volumes:
      - ${WG_CONF:-./wg0.conf}:/wg0.conf:ro
    entrypoint:
      - sh
      - -ec
      - |
        # Forward only into the tunnel, and the replies.
        iptables -P FORWARD DROP
        iptables -A FORWARD -o wg0 -j ACCEPT
        iptables -A FORWARD -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
        iptables -t nat -A POSTROUTING -o wg0 -j MASQUERADE
        # Forget the connections that began before these rules.
        iptables -t raw -A PREROUTING -j CT --zone 1
        ip link add wg0 type wireguard || wireguard-go wg0
        # The DNS line of wg0.conf is ignored: the apps use a public server.
        grep -Ev '^(Address|DNS|MTU|Table|PreUp|PreDown|Post)' /wg0.conf \
          >/tmp/wg0.conf
        wg setconf wg0 /tmp/wg0.conf
        address=$$(sed -n 's/^Address *= *\([0-9.]*\).*/\1/p' /wg0.conf)
        ip addr add $$address dev wg0
        ip link set wg0 up
        # The packets of other containers take the tunnel.
        ip route add default dev wg0 table 100
        ip rule add not iif lo table 100
        ip rule add table main suppress_prefixlength 0
        exec sleep 2147483647
    networks:
      private:
        driver_opts:
          group: vpn
      outside:

networks:
  private:
    driver: weft:latest
    driver_opts:
      egress: group:vpn
      mtu: 1420 # the tunnel's
    ipam:
      driver: weft:latest
  outside: # weft drops what vpn forwards here before its rules are set
    driver: weft:latest
    ipam:
      driver: weft:latest
