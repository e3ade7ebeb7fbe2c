# A Linux machine for macOS with Weft and Docker, made by Lima (https://lima-vm.io): docs/desktops.md. In a checkout with the packages:
#
#   limactl start --name weft --param packages="$PWD/build/packages" examples/lima/weft.yaml
#   limactl shell weft sudo weft cluster join --token WEFT-1-... 192.0.2.1:7946
minimumLimaVersion: 2.0.0

base: template:_images/debian-13

param:
  # The folder on the Mac with Weft's package for Debian. Give it on the command line.
  packages: /var/empty

mounts:
  - location: "{{.Param.packages}}"

containerd:
  system: false
  user: false

provision:
  - mode: system
    # This runs at each boot.
    script: |
      #!/bin/bash
      set -eu -o pipefail
      if command -v weft; then exit 0; fi
      export DEBIAN_FRONTEND=noninteractive
      mkdir -p /etc/systemd/system/docker.socket.d
      printf '[Socket]\nSocketUser=%s\n' '{{.User}}' >/etc/systemd/system/docker.socket.d/user.conf
      apt-get update
      apt-get install -y docker.io
      # With QEMU, the folder is mounted while this runs.
      architecture=$(dpkg --print-architecture)
      for _ in {1..60}; do
        package=$(compgen -G '{{.Param.packages}}'"/weft_*_$architecture.deb" | tail -n 1) && break
        sleep 1
      done
      apt-get install -y "${package:?{{.Param.packages}} has no package of Weft for $architecture}"
      caddy=${package%/*}/weft-caddy_${package##*/weft_}
      if [ -f "$caddy" ]; then apt-get install -y "$caddy"; fi

probes:
  - description: Weft's daemon
    script: |
      #!/bin/bash
      sudo weft status --wait 60s
    hint: "`limactl shell weft sudo tail /var/log/cloud-init-output.log` says why"

portForwards:
  - guestSocket: /var/run/docker.sock
    hostSocket: "{{.Dir}}/sock/docker.sock"

message: |
  Weft's commands run in the machine:
    limactl shell {{.Name}} sudo weft status
  Docker's command on the Mac reaches the machine's Docker after:
    export DOCKER_HOST=unix://{{.Dir}}/sock/docker.sock
