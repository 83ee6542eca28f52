# Containers with addresses from the LAN's router, like any other device. They
# keep them after "up --force-recreate" and a reboot (before Docker 29, two that
# start at once may swap theirs), and `docker inspect` shows them. The router
# needs no special settings. With host_access, the host and the containers reach
# each other. Published ports work at the host's address, too.
services:
  web:
    image: nginx:alpine
    container_name: web # the router lists it, with engine.source or Docker 29
    ports:
      - "8080:80"
    networks: [lan]

networks:
  lan:
    driver: weft:latest
    driver_opts:
      mode: macvlan
      parent: ${PARENT:-eth0}
      host_access: "true"
    ipam:
      driver: weft:latest
      options:
        dhcp: ${PARENT:-eth0} # the interface that leads to the router
