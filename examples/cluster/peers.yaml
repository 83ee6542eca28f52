# One network over several hosts that find each other by PEERS. Use the same
# file on every host: "range" says which addresses each of them assigns.
#
#   docker compose -p peers -f examples/cluster/peers.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [blue]
    ports:
      - "8101:80" # at this host's address

networks:
  blue:
    driver: weft:latest
    driver_opts:
      mode: overlay
      vni: "4251" # hosts with the same VNI share one network
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.51.0.0/16
      options: # Compose 2.0 to 5.5.0 drops these: docs/older-engines.md
        range: host1:10.51.1.0/24,host2:10.51.2.0/24 # names as `hostname` says
