# reserve.NAME reserves an address and a MAC address for a container's name.
#
#   docker compose -p reservations -f examples/reservations.yaml up -d
services:
  db:
    image: redis:alpine
    restart: unless-stopped
    container_name: lab-db
    networks:
      lab:
        ipv4_address: 10.41.0.20 # only older engines need this line
  web:
    image: nginx:alpine
    restart: unless-stopped
    networks: [lab]

networks:
  lab:
    driver: weft:latest
    ipam:
      driver: weft:latest
      options: # Compose 2.0 to 5.5.0 drops these: docs/older-engines.md
        reserve.lab-db: 10.41.0.20,02:00:0a:29:00:14
      config:
        - subnet: 10.41.0.0/24
