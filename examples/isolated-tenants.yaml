# Two tenants in one subnet, who cannot reach each other. They reach the
# outside, which reaches them at their published ports.
#
#   docker compose -p tenants -f examples/isolated-tenants.yaml up -d
services:
  one:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "8097:80"
    networks: [red]
  two:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "8098:80"
    networks: [blue]

networks:
  red:
    driver: weft:latest
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.0.0.0/24
      options: # Compose 2.0 to 5.5.0 drops these: docs/older-engines.md
        tenant: red
  blue:
    driver: weft:latest
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.0.0.0/24
      options: # Compose 2.0 to 5.5.0 drops these: docs/older-engines.md
        tenant: blue
