# examples/reservations.yaml with the network in the file.
# Needs Compose 5.5.1 or later, or Compose 1.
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
      options:
        reserve.lab-db: 10.41.0.20,02:00:0a:29:00:14
      config:
        - subnet: 10.41.0.0/24
