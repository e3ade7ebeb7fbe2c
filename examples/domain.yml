# A site with HTTPS. Point the domain to this host, and run `docker compose -f domain.yml up -d`.
services:
  web:
    image: nginx
    restart: unless-stopped
    labels:
      weft.domain: shop.example.com
networks:
  default:
    driver: weft
