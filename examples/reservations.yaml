# reserve.NAME reserves an address and a MAC address for a container's name.
# As root:
#
#   weft network create lab --subnet 10.41.0.0/24 \
#       --ipam-opt reserve.lab-db=10.41.0.20,02:00:0a:29:00:14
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
    external: true
