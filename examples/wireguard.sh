#!/bin/sh
# Lets a device with the stock WireGuard app reach a network by its names. Run it as root on a host that the device reaches at a UDP port:
#
#   examples/wireguard.sh shop anna host.example.com:51820 > anna.conf
#
# It needs Debian's packages wireguard-go, wireguard-tools, nftables and socat. The tunnel ends in the sandbox `anna`, so policies and the
# map apply to the device. `weft rm -f name:anna` revokes it, and so does a reboot.
set -eu
if [ $# != 3 ]; then
  echo "usage: $0 NETWORK NAME HOST:PORT" >&2
  exit 2
fi
network=$1 name=$2 endpoint=$3 port=${3##*:}
subnets=$(weft network inspect --format '{{range .IPAM.Config}}{{.Subnet}},{{end}}' "$network")
own_key=$(wg genkey) device_key=$(wg genkey)

# The apps send all DNS queries into the tunnel, and `internet` lets the resolver answer them. The rules below forward nothing there.
weft sandbox create --network "$network" -p "$port:51820/udp" --egress "${subnets}internet" \
  --sysctl net.ipv4.ip_forward=1 --sysctl net.ipv6.conf.all.forwarding=1 "$name" >/dev/null
trap 'weft rm -f "name:$name" >/dev/null' EXIT
inside() { weft exec --privileged "$@"; }

interface=wg-$port
inside "$name" -- sh -c "wireguard-go $interface >/dev/null 2>&1"
echo "$own_key" | inside -i "$name" -- wg set "$interface" listen-port 51820 private-key /dev/stdin \
  peer "$(echo "$device_key" | wg pubkey)" allowed-ips 100.127.255.2/32,fd77:7767::2/128
inside "$name" -- sh -c "echo 0 > /proc/sys/net/ipv6/conf/$interface/disable_ipv6"
inside -i "$name" -- ip -batch - <<END
address add 100.127.255.1/30 dev $interface
address add fd77:7767::1/64 dev $interface nodad
link set $interface up
END
# The device reaches the network's subnets, but not the host, whose address there is the gateway.
gateways=$(weft inspect --format '{{range .NetworkSettings.Networks}}{{.Gateway}} {{.IPv6Gateway}} {{end}}' "$name")
rules() { for one in $2; do echo "$(case $one in *:*) echo ip6 ;; *) echo ip ;; esac) daddr $one $1"; done; }
inside -i "$name" -- nft -f - <<END
table inet weft_wireguard {
  chain weft_forward {
    type filter hook forward priority 0; policy drop
    ct state established,related accept
    $(rules drop "$gateways")
    $(rules accept "$(echo "$subnets" | tr , ' ')")
  }
  chain weft_postrouting { type nat hook postrouting priority 100; iifname "$interface" masquerade; }
}
END
weft exec -d "$name" -- socat -T 5 UDP4-RECVFROM:53,bind=100.127.255.1,fork UDP4:127.0.0.11:53 >/dev/null 2>&1
trap - EXIT

cat <<END
[Interface]
PrivateKey = $device_key
Address = 100.127.255.2/32, fd77:7767::2/128
DNS = 100.127.255.1

[Peer]
PublicKey = $(echo "$own_key" | wg pubkey)
Endpoint = $endpoint
AllowedIPs = ${subnets}100.127.255.1/32
PersistentKeepalive = 25
END
