#!/bin/bash
# Boots systemd on a copy of this machine: namespaces of its own, and an overlay over its files, which keeps all changes in memory. `systemctl
# reboot` boots again with these changes. The first argument is the name of new control groups; a folder with that name in /tmp is /share inside.
# The second one is the folder to copy, which is / for this machine, or several layers with colons between them, the top one first.
set -e
name=$1 system=$2
share=/tmp/$name

if [ "${3-}" = boot ]; then
  root=$share/root
  mount -t overlay overlay -o "lowerdir=$system,upperdir=$share/changes/upper,workdir=$share/changes/work" "$root"
  mkdir -p "$root/share"
  mount --bind "$share/files" "$root/share"
  # Container engines can't keep their layers on an overlay.
  if [ "$system" != / ]; then
    for folder in docker containers; do
      mkdir -p "$share/changes/$folder" "$root/var/lib/$folder"
      mount --bind "$share/changes/$folder" "$root/var/lib/$folder"
    done
  fi
  mount -t proc proc "$root/proc"
  # systemd leaves alone what it can't write to. This protects everything outside the namespaces.
  mount --bind "$root/proc/sys" "$root/proc/sys"
  mount -o remount,bind,ro "$root/proc/sys"
  mount -t proc proc "$share/proc"
  mount --bind "$share/proc/sys/net" "$root/proc/sys/net"
  mount -t sysfs -o ro sysfs "$root/sys"
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    mount -t cgroup2 cgroup "$root/sys/fs/cgroup"
  else
    mount -t tmpfs tmpfs "$root/sys/fs/cgroup"
    mkdir "$root/sys/fs/cgroup/systemd"
    mount -t cgroup -o none,name=systemd cgroup "$root/sys/fs/cgroup/systemd"
  fi
  for folder in run tmp dev; do mount -t tmpfs tmpfs "$root/$folder"; done
  mkdir "$root"/dev/{pts,net,shm}
  for device in null zero full random urandom tty; do
    touch "$root/dev/$device"
    mount --bind "/dev/$device" "$root/dev/$device"
  done
  # udev gives it this mode, which rootless daemons need.
  mknod -m 666 "$root/dev/net/tun" c 10 200
  mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts "$root/dev/pts"
  ln -s pts/ptmx "$root/dev/ptmx"
  ln -s /proc/self/fd "$root/dev/fd"
  ip link set lo up
  export container=lxc
  # Programs that join the host's mount namespace, as `docker exec` joins that of a container, start at its root. So chroot isn't enough.
  mkdir "$root/outside"
  cd "$root"
  pivot_root . outside
  umount -l /outside
  rmdir /outside
  # systemd does this on a real machine, but not in a container.
  [ "$system" = / ] || mount --make-rshared /
  # Debian 13's refuses older control groups unless its command line, which is the kernel's elsewhere, allows them.
  exec /lib/systemd/systemd --log-target=null --show-status=no SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1
fi

# The host has its own control group in each hierarchy. This separates hosts from each other, and leaves nothing of systemd and Docker
# behind.
groups=()
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
  groups=("/sys/fs/cgroup/$name")
else
  while IFS=: read -r _ hierarchy path; do
    hierarchy=/sys/fs/cgroup/${hierarchy#name=}
    [ "$hierarchy" = /sys/fs/cgroup/ ] && hierarchy=/sys/fs/cgroup/unified
    [ -d "$hierarchy$path" ] && groups+=("$hierarchy${path%/}/$name")
  done </proc/self/cgroup
fi
trap 'for group in "${groups[@]}"; do find "$group" -depth -type d -exec rmdir {} +; done' EXIT
for group in "${groups[@]}"; do
  mkdir "$group"
  for file in cpuset.cpus cpuset.mems; do
    [[ $group != */cpuset* ]] || cat "${group%/*}/$file" >"$group/$file"
  done
done
mkdir -p "$share"/{root,proc,files,changes}
mount -t tmpfs tmpfs "$share/changes"
mkdir "$share"/changes/{upper,work}
# The copy has none of the machine's own services, and none of what Weft and Docker keep there.
if [ "$system" = / ]; then
  for path in etc/systemd/system/{multi-user,sockets,timers}.target.wants {etc,var/lib}/{weft,docker,containerd,cni} usr/{,local/}{,s}bin/dockerd; do
    [ -e "/$path" ] || continue
    mkdir -p "$share/changes/upper/${path%/*}"
    # To an overlay, this device means that the name was removed.
    mknod "$share/changes/upper/$path" c 0 0
  done
fi
echo booting
while true; do
  status=0
  bash -c 'for group in "${@:3}"; do echo $$ >"$group/cgroup.procs"; done
    exec unshare -m -p -n -u -i -C --fork --kill-child -- bash "$0" "$1" "$2" boot' "$0" "$name" "$system" "${groups[@]}" || status=$?
  # The kernel ends a namespace's first process with SIGHUP if that process asks for a reboot.
  [ $status = 129 ] || exit 0
done
