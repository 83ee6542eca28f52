# Two tenants in one subnet, who cannot reach each other. They reach the
# outside, which reaches them at their published ports.
services:
  one:
    image: nginx:alpine
    ports:
      - "8081:80"
    networks: [red]
  two:
    image: nginx:alpine
    ports:
      - "8082:80"
    networks: [blue]

networks:
  red:
    driver: weft:latest
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.0.0.0/24
      options: # Compose 2.0 to 5.5.0 drops these; see docs/options.md
        tenant: red
  blue:
    driver: weft:latest
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.0.0.0/24
      options: # Compose 2.0 to 5.5.0 drops these; see docs/options.md
        tenant: blue
