# Backups send at most 20 Mbit/s, with a DSCP that lets other packets go first.
#
#   docker compose -p rates -f examples/rates.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "8093:80"
    networks: [front]
  backup:
    image: redis:alpine
    restart: unless-stopped
    networks: [slow]

networks:
  front:
    driver: weft:latest
    ipam:
      driver: weft:latest
  slow:
    driver: weft:latest
    driver_opts: # of each container
      rate_out: 20mbit
      dscp: cs1
    ipam:
      driver: weft:latest
