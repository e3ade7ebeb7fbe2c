#!/bin/sh
# Installs Weft on Debian or Ubuntu from its apt repository, or upgrades it. Besides the packages weft and weft-caddy, it adds the three
# files named below. Delete them to remove the repository again.
#
# The shell reads up to the last brace before it runs anything, so a download that was cut off does nothing.
{
set -eu

KEY=/etc/apt/keyrings/weft.asc
SOURCE=/etc/apt/sources.list.d/weft.sources
PIN=/etc/apt/preferences.d/weft.pref
URL='@URL@'

# The second argument is the exit status, if that isn't 1.
fail() {
  echo "weft: $1" >&2
  exit "${2:-1}"
}

command -v apt-get >/dev/null || fail "this script needs apt, as on Debian and Ubuntu. For other systems, see $URL/"
architecture=$(dpkg --print-architecture)
case $architecture in
  amd64 | arm64) ;;
  *) fail "there are no packages for $architecture: use a 64-bit system, amd64 or arm64" ;;
esac
# Under an emulator, the file may describe another architecture, and then has no such line.
if [ "$architecture" = amd64 ] && grep -qs '^flags' /proc/cpuinfo && ! grep -qw sse4_1 /proc/cpuinfo; then
  fail "this CPU lacks SSE4.1, so nothing was installed: set the VM's CPU type to \`host\` or \`x86-64-v2-AES\` (on Proxmox: Hardware, Processors, Type), then shut the VM down and start it again" 78
fi
glibc=$(getconf GNU_LIBC_VERSION)
dpkg --compare-versions "${glibc#* }" ge 2.34 ||
  fail "this system has $glibc, and Weft needs 2.34: upgrade to Debian 12, Ubuntu 22.04 or newer"
[ "$(id -u)" = 0 ] || fail "this script needs root: run \`curl -fsSL $URL/install.sh | sudo sh\`"

source_with_key() {
  printf '%s\n' 'Types: deb' "URIs: $URL/apt" 'Suites: stable' 'Components: main' "Architectures: $architecture" "Signed-By: $1"
}

# A new VM updates its lists by itself, and `apt-get update` has no option to wait for that.
update_lists() {
  waited=0
  while true; do
    status=0
    LC_ALL=C apt-get update "$@" 2>"$trial/errors" || status=$?
    grep -q '^E: Could not get lock' "$trial/errors" || break
    [ $waited != 0 ] || echo "weft: waiting for another program that updates apt's lists" >&2
    [ $waited -lt 300 ] || fail "apt is still busy after five minutes, so Weft wasn't installed: run this script again later. $(head -n 1 "$trial/errors")"
    sleep 2
    waited=$((waited + 2))
  done
  cat "$trial/errors" >&2
  return $status
}

# The repository is tried first, because a source that doesn't work would make every later `apt update` fail.
umask 022
trial=$(mktemp -d)
trap 'rm -r "$trial"' EXIT
chmod 755 "$trial"
echo '@KEY@' >"$trial/weft.asc"
source_with_key "$trial/weft.asc" >"$trial/weft.sources"
update_lists --error-on=any --no-list-cleanup -o Dir::Etc::SourceList="$trial/weft.sources" -o Dir::Etc::SourceParts=- ||
  fail "apt can't use $URL/apt, so nothing was changed: fix the error above, and run this script again"

install -D -m 644 "$trial/weft.asc" $KEY
source_with_key $KEY >$SOURCE
cat >$PIN <<END
Explanation: Weft's repository supplies these packages, and no others.
Package: weft weft-caddy
Pin: release o=Weft
Pin-Priority: 600

Package: *
Pin: release o=Weft
Pin-Priority: -1
END

# Weft needs a few of the system's libraries. Another source may be broken, and that needn't stop this installation.
update_lists || true
# These options keep your settings, remove no package, restart no other service, and wait for a new VM's own upgrades.
DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get install --yes --no-remove -o Dpkg::Options::=--force-confold \
  -o DPkg::Lock::Timeout=300 weft weft-caddy </dev/null || fail "apt can't install Weft: fix the error above, and run this script again"

if [ ! -d /run/systemd/system ]; then
  echo "Weft is installed. This system doesn't run systemd, so start the daemon yourself: sudo weft daemon"
elif systemctl is-active --quiet weft.service; then
  echo "Weft is installed and running. Try \`sudo weft status\`, and read on at $URL/"
else
  fail "Weft is installed, but its daemon isn't running: \`systemctl status weft\` says why"
fi
}
