# Two tenants in one subnet, who cannot reach each other. They reach the
# outside, which reaches them at their published ports. As root:
#
#   weft network create tenant-red --subnet 10.0.0.0/24 --ipam-opt tenant=red
#   weft network create tenant-blue --subnet 10.0.0.0/24 --ipam-opt tenant=blue
#   docker compose -p tenants -f examples/isolated-tenants.yaml up -d
services:
  one:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "8097:80"
    networks: [tenant-red]
  two:
    image: nginx:alpine
    restart: unless-stopped
    ports:
      - "8098:80"
    networks: [tenant-blue]

networks:
  tenant-red:
    external: true
  tenant-blue:
    external: true
