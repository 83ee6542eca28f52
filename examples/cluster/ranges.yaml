# One network over several hosts, each with its own range of addresses, so that
# a host that boots alone can start new containers. Join the hosts first
# (docs/clusters.md), and give each its own number:
#
#   HOST_NUMBER=1 docker compose -p ranges -f examples/cluster/ranges.yaml up -d
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [blue]
    ports:
      - "8105:80" # at this host's address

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
          ip_range: 10.51.${HOST_NUMBER:?give each host its own number}.0/24
