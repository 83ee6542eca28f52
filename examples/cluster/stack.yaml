# Run `docker stack deploy -c stack.yaml demo` on a manager. Every node needs
# the plugin under the name weft-swarm, with SCOPE=global and engine.source, so
# that the name web leads to all tasks.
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
      driver: weft-swarm:latest
      config:
        - subnet: 10.55.0.0/16
