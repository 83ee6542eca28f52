# A sandbox for an AI agent or a CI job. It reaches the names below by HTTPS and
# HTTP, and nothing else: not the LAN, the host, or a cloud's metadata. To see
# what it was refused: weft status refused
# With Debian 12's Docker, DNS needs a setting: see docs/older-engines.md.
#
#   docker compose -p sandbox -f examples/agent-sandbox.yaml up -d
services:
  agent:
    image: python:3-slim
    restart: unless-stopped
    tty: true # docker compose -p sandbox exec agent bash
    dns: 1.1.1.1 # any public address: weft answers
    ports:
      - "127.0.0.1:8084:80"
    networks: [sandbox]

networks:
  sandbox:
    driver: weft:latest
    driver_opts:
      egress_allow: api.github.com, pypi.org, *.pythonhosted.org
    ipam:
      driver: weft:latest
