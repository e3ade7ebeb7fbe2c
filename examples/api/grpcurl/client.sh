#!/bin/sh
# Lists networks, connects a new sandbox to a new network, prints its address, and removes both. Needs grpcurl 1.9 and jq.
#
# In this folder, with $(go env GOPATH)/bin in PATH:
#
#   apt-get install jq
#   go install github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4
#   ./client.sh [SOCKET]
set -eu
socket=${1:-/run/weft/weft.sock}

call() {
  grpcurl -plaintext -max-time 30 -d "$2" "unix://$socket" "weft.v1.$1"
}

networks=$(call NetworkService/List '{}')
echo "$networks" | jq -r '.networks[] | "network: " + .name'

call NetworkService/Create '{"name": "example"}' >/dev/null
remove_network() {
  call NetworkService/Remove '{"network": "example"}' >/dev/null
}
trap remove_network EXIT

# Every daemon connects virtual machines. Without `machine`, a Linux daemon creates a network namespace for programs.
sandbox=$(call SandboxService/Create '{"name": "example", "machine": {}, "attachments": [{"network": "example"}]}')
echo "$sandbox" | jq -r '"address: " + .sandbox.endpoints[0].endpoint.ipv4'
call SandboxService/Remove '{"sandbox": "example"}' >/dev/null
