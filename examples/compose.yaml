# A web server that the LAN reaches on port 8090, and a cache that only the web
# server reaches. With the built-in driver, only the "driver:" lines differ.
#
#   docker compose -p basic -f examples/compose.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "8090:80"
    networks: [front, back]
  cache:
    image: redis:alpine
    restart: unless-stopped
    networks: [back]

networks:
  front:
    driver: weft:latest
    ipam:
      driver: weft:latest
  back:
    driver: weft:latest
    internal: true # no egress
    ipam:
      driver: weft:latest
