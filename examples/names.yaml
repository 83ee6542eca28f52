# Every name below shop.test leads to the reverse proxy "web". After
# `sudo weft dns backend shop.test`, the host finds these names too, and
# "web.backend" and "cache.backend". The plugin needs
# engine.source=/var/run/docker.sock.
#
#   docker compose -p names -f examples/names.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [backend]
  cache:
    image: redis:alpine
    restart: unless-stopped
    networks: [backend]
    dns: [10.40.0.1] # the gateway below

networks:
  backend:
    name: backend # without the project's name
    driver: weft:latest
    driver_opts:
      dns: "true"
      names: "*.shop.test=web"
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.40.0.0/24
          gateway: 10.40.0.1
