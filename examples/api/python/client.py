"""Lists networks, connects a new sandbox to a new network, prints its address, and removes both.

In this folder:

    apt-get install python3-venv
    python3 -m venv .venv && .venv/bin/pip install -r requirements.txt
    .venv/bin/python -m grpc_tools.protoc -I ../../../proto --python_out=. --grpc_python_out=. ../../../proto/weft/v1/*.proto
    .venv/bin/python client.py [SOCKET]

The field `from` of a fault is a keyword in Python, so write AddFaultRequest(**{"from": [...]}).
"""

import sys

import grpc
from weft.v1 import endpoint_pb2, network_pb2, network_pb2_grpc, sandbox_pb2, sandbox_pb2_grpc

TIMEOUT_SECONDS = 30


def run(channel: grpc.Channel) -> None:
    networks = network_pb2_grpc.NetworkServiceStub(channel)
    sandboxes = sandbox_pb2_grpc.SandboxServiceStub(channel)

    for network in networks.List(network_pb2.ListNetworksRequest(), timeout=TIMEOUT_SECONDS).networks:
        print("network:", network.name)

    network = networks.Create(network_pb2.CreateNetworkRequest(name="example"), timeout=TIMEOUT_SECONDS).network
    try:
        attachment = endpoint_pb2.Attachment(network=network.id)
        # Every daemon connects virtual machines. Without `machine`, a Linux daemon creates a network namespace for programs.
        machine = sandbox_pb2.VirtualMachine()
        request = sandbox_pb2.CreateSandboxRequest(name="example", machine=machine, attachments=[attachment])
        sandbox = sandboxes.Create(request, timeout=TIMEOUT_SECONDS).sandbox
        print("address:", sandbox.endpoints[0].endpoint.ipv4)
        sandboxes.Remove(sandbox_pb2.RemoveSandboxRequest(sandbox=sandbox.id), timeout=TIMEOUT_SECONDS)
    finally:
        networks.Remove(network_pb2.RemoveNetworkRequest(network=network.id), timeout=TIMEOUT_SECONDS)


def main() -> int:
    socket = sys.argv[1] if len(sys.argv) > 1 else "/run/weft/weft.sock"
    try:
        with grpc.insecure_channel(f"unix:{socket}") as channel:
            run(channel)
    except grpc.RpcError as error:
        code = dict(error.trailing_metadata() or ()).get("weft-error-code", "none")
        print(f"error: {error.details()} (weft-error-code: {code})", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
