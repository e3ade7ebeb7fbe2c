"""Looks for a direct way to another host by ICE, with aioice. It asks no relay.

  ice.py SERVER first|second    SERVER: an address with STUN

Prints what the other end has to know as one line, reads the other end's line, and prints `direct` or `none`. It ends with standard input.
"""

import asyncio
import json
import socket
import sys

import aioice

# A pair of addresses that hasn't answered by this time never will: checks are repeated after 0.5, 1.5, 3.5 and 7.5 seconds.
PATIENCE_S = 12


def address_towards(server):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.connect((server, 3478))
        return sock.getsockname()[0]


async def main(server, role):
    # A host's other addresses may be on networks that Weft connects.
    aioice.ice.get_host_addresses = lambda use_ipv4, use_ipv6: [address_towards(server)]
    connection = aioice.Connection(ice_controlling=role == "first", stun_server=(server, 3478), use_ipv6=False)
    await connection.gather_candidates()
    candidates = [one.to_sdp() for one in connection.local_candidates]
    print(json.dumps([connection.local_username, connection.local_password, candidates]), flush=True)
    line = await asyncio.get_running_loop().run_in_executor(None, sys.stdin.readline)
    connection.remote_username, connection.remote_password, theirs = json.loads(line)
    for one in theirs:
        await connection.add_remote_candidate(aioice.Candidate.from_sdp(one))
    await connection.add_remote_candidate(None)
    try:
        await asyncio.wait_for(connection.connect(), PATIENCE_S)
        await connection.send(b"equal")
        received = await asyncio.wait_for(connection.recv(), PATIENCE_S)
        print("direct" if received == b"equal" else "other bytes", flush=True)
    except (ConnectionError, asyncio.TimeoutError):
        print("none", flush=True)
    # The other end may still be waiting for an answer.
    await asyncio.get_running_loop().run_in_executor(None, sys.stdin.readline)


asyncio.run(main(*sys.argv[1:]))
