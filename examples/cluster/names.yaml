# Containers that find each other by name on several hosts: "web.host2" is the
# container of "web" on host2. Use the same file on every host. The plugin needs
# engine.source=/var/run/docker.sock.
#
#   docker compose -p cluster-names -f examples/cluster/names.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [blue]
    dns: [10.54.0.1] # the gateway below
    ports:
      - "8104:80"

networks:
  blue:
    driver: weft:latest
    driver_opts:
      mode: overlay
      vni: "4254"
      dns: "true"
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.54.0.0/16
          gateway: 10.54.0.1
      options: # Compose 2.0 to 5.5.0 drops these: docs/older-engines.md
        range: host1:10.54.1.0/24,host2:10.54.2.0/24
