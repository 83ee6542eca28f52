# Only the LAN and this host reach web, only web reaches api, and only api
# reaches db and the internet. Needs Compose 2.27.1 or later.
#
#   docker compose -p policy -f examples/policy.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "8095:80"
    networks:
      shop:
        driver_opts:
          group: web
  api:
    image: nginx:alpine
    restart: unless-stopped
    networks:
      shop:
        driver_opts:
          group: api
  db:
    image: redis:alpine
    restart: unless-stopped
    networks:
      shop:
        driver_opts:
          group: db

networks:
  shop:
    driver: weft:latest
    driver_opts:
      policy: closed
      allow: |
        lan -> web tcp 80
        web -> api tcp 80
        api -> db tcp 6379
        api -> internet tcp 443
        api -> lan udp 53 # your DNS server
    ipam:
      driver: weft:latest
