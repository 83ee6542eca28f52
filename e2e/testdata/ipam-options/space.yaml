# examples/cluster/space.yaml with the network in the file, as docs/clusters.md shows it.
# Needs Compose 5.5.1 or later, or Compose 1.
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [pool]
    ports:
      - "8102:80" # at this host's address

networks:
  pool:
    name: pool
    driver: weft:latest
    driver_opts:
      mode: overlay
      vni: "4252"
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.52.0.0/16
      options:
        space: pool
