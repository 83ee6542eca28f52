# examples/dhcp.yaml with the network in the file, as docs/dhcp.md shows it.
# Needs Compose 5.5.1 or later, or Compose 1.
services:
  web:
    image: nginx:alpine
    restart: unless-stopped
    container_name: dhcp-web # the router lists this name
    ports:
      - "8092:80"
    networks: [lan]

networks:
  lan:
    driver: weft:latest
    driver_opts:
      mode: macvlan
      parent: ${PARENT:-eth0}
      host_access: "true"
      com.docker.network.advertise_addr_nmsgs: "0" # faster starts
    ipam:
      driver: weft:latest
      options:
        dhcp: ${PARENT:-eth0} # the interface that leads to the router
