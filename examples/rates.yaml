# Backups send at most 20 Mbit/s, with a DSCP that lets other packets go first.
services:
  web:
    image: nginx:alpine
    ports:
      - "8080:80"
    networks: [front]
  backup:
    image: redis:alpine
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
