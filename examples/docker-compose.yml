# Containers on two networks of Weft: `shop`, which other projects and hosts share, and `own`, which only this project uses. Before the
# first `docker compose up`, create the shared network. Skip the first command if this host is already a cluster's manager:
#
#   weft cluster init
#   weft network create -d overlay --docker shop
#   weft service create --network shop -p 8000:80 web
version: "3.7"

services:
  app:
    image: nginx
    labels:
      # Makes the container a member of Weft's service.
      weft.service: web
    networks: [shop, own]

  db:
    image: redis
    networks:
      own:
        ipv4_address: 10.82.0.10
        aliases: [database]

networks:
  shop:
    external: true
  own:
    driver: weft
    driver_opts:
      weft.driver: bridge
    ipam:
      config:
        - subnet: 10.82.0.0/24
