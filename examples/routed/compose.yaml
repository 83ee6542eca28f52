# BIRD announces this host's subnets to the site's router. Give each host its
# own number: HOST_NUMBER=2 docker compose up -d. Put its AS and its subnets
# into bird.conf.
services:
  bird:
    build: .
    image: weft-bird
    restart: unless-stopped
    command: bird -f -R -c /etc/bird/bird.conf -s /run/bird.ctl
    network_mode: host
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, NET_BIND_SERVICE]
    volumes:
      - ./bird.conf:/etc/bird/bird.conf:ro
  web:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "80"
    networks: [site]

networks:
  site:
    driver: weft:latest
    enable_ipv6: true
    driver_opts:
      com.docker.network.bridge.gateway_mode_ipv4: routed
      com.docker.network.bridge.gateway_mode_ipv6: routed
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.44.${HOST_NUMBER:-1}.0/24
        - subnet: fd44:${HOST_NUMBER:-1}::/64
