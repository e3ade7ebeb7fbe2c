# A site and its cache, which only run while they are in use.
# Run `docker compose -f sleep.yml up -d`, and visit port 8080.
services:
  app:
    image: nginx
    restart: unless-stopped
    ports: ["8080:80"]
    labels:
      weft.sleep: 10m
      # Other machines only wake it if they are named here.
      weft.wake-by: 192.168.0.0/16
  cache:
    image: redis
    restart: unless-stopped
    labels:
      weft.sleep: 30m
networks:
  default:
    driver: weft
