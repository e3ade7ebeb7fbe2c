# A wiki that only runs while it is in use. Create its network and its service first:
#
#   weft network create -d overlay shop
#   docker network create -d weft --ipam-driver weft --ipam-opt weft.network=shop -o weft.network=shop shop
#   weft service create --network shop --sleep 10m -p 8080:80 wiki
services:
  app:
    image: nginx
    labels:
      weft.service: wiki
networks:
  default:
    external: true
    name: shop
