"""An SSH server that leads clients to Unix sockets: sshd.py ADDRESS PORT FILE_WITH_PUBLIC_KEYS. Prints "serving" when it accepts them."""

import asyncio
import sys

import asyncssh


class Server(asyncssh.SSHServer):
    def unix_connection_requested(self, dest_path):
        return True


async def main(address, port, keys):
    host_keys = [asyncssh.generate_private_key("ssh-ed25519")]
    await asyncssh.listen(address, int(port), server_factory=Server, server_host_keys=host_keys, authorized_client_keys=keys)
    print("serving", flush=True)
    await asyncio.Event().wait()


asyncio.run(main(*sys.argv[1:]))
