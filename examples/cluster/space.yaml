# One network over several hosts that find each other by PEERS, and share one
# pool of addresses. Use the same file on every host.
#
#   docker compose -p space -f examples/cluster/space.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [blue]
    ports:
      - "8102:80" # at this host's address

networks:
  blue:
    driver: weft:latest
    driver_opts:
      mode: overlay
      vni: "4252" # hosts with the same VNI share one network
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.52.0.0/16
          aux_addresses:
            old: 10.52.0.5 # no container on any host gets it
      options: # Compose 2.0 to 5.5.0 drops these: docs/older-engines.md
        space: pool # hosts with the same space never assign one address twice
