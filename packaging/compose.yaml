# Weft on a host that only has Docker. The container is as powerful as root.
name: weft
services:
  weft:
    image: weft
    # The image comes from `docker load`. One with this name in a registry would be somebody else's.
    pull_policy: never
    container_name: weft
    restart: always
    # When Docker shuts down, Weft waits for the containers on its networks. Otherwise it stops at once.
    stop_grace_period: 2m
    network_mode: host
    pid: host
    uts: host
    cgroup: host
    devices: [/dev/net/tun]
    cap_add: [NET_ADMIN, SYS_ADMIN, SYS_PTRACE, SYS_NICE]
    security_opt: [systempaths=unconfined, apparmor=unconfined, seccomp=unconfined, label=disable]
    logging: { driver: local }
    volumes:
      - /run:/run
      # On a NAS, move these two to a disk that survives its upgrades.
      - /etc/weft:/etc/weft
      - /var/lib/weft:/var/lib/weft
