# One network over several hosts, which nobody on the way can read or change.
# Use it over the internet, and for sites whose hosts do not all reach each
# other. Set PEERS and the same SECRET on every host, and use this file there.
#
#   docker compose -p encrypted -f examples/cluster/encrypted.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [blue]
    ports:
      - "8103:80" # at this host's address

networks:
  blue:
    driver: weft:latest
    driver_opts:
      mode: overlay
      vni: "4253" # hosts with the same VNI share one network
      encrypted: "true"
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.53.0.0/16
      options: # Compose 2.0 to 5.5.0 drops these: docs/older-engines.md
        range: host1:10.53.1.0/24,host2:10.53.2.0/24 # names as `hostname` says
