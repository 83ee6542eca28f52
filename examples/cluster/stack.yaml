# Run `docker stack deploy -c stack.yaml demo` on a manager. Every node needs
# `weft install --swarm --docker-socket`, so that the name web leads to all
# tasks.
version: "3.8"
services:
  web:
    image: nginx:alpine
    networks: [green]
    deploy:
      mode: global

networks:
  green:
    driver: weft-swarm:latest
    attachable: true
    ipam:
      config:
        - subnet: 10.55.0.0/16
