# A site that only runs while it is in use. Its cache stays awake, and keeps the network in use.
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
networks:
  default:
    driver: weft
