# Stands in for an application: serves $PORT, and calls each of $CALLS at its start and then every few seconds. After each round,
# /var/log/$NAME has the calls that failed, or "ok".
#
# $PEERS: the first byte of a range, in which each round calls further addresses at random ports, as a torrent client does.
# $DEVICE: it only makes calls while this interface has a route.
# `app.sh peers COUNT` only calls that many peers.
box=/bin/busybox

call() {
  $box timeout 5 $box wget -qO /dev/null "http://$1/hosts" 2>/dev/null || echo "$1"
}

call_peers() {
  for n in $($box seq "$1"); do
    call "$PEERS.$((1 + RANDOM % 250)).$((RANDOM % 250)).$((1 + RANDOM % 250)):$((n % 2 ? 6881 : 20000 + RANDOM))"
  done
}

if [ "$1" = peers ]; then
  call_peers "$2"
  exit
fi

[ -n "$CALLS$PEERS" ] || exec $box httpd -f -p "$PORT" -h /etc
$box httpd -p "$PORT" -h /etc
while :; do
  until $box ip route | $box grep -q "$DEVICE"; do $box sleep 1; done
  failed=$(
    for server in $CALLS; do call "$server"; done
    [ -z "$PEERS" ] || call_peers 2
  )
  echo ${failed:-ok} >"/var/log/$NAME"
  $box sleep 4
done
