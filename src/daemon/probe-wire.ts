// How hosts of a cluster probe each other: UDP sockets on the cluster's port, and gRPC where UDP doesn't get through.
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { addressInUse, unavailable } from "../base/errors.ts";
import type { ProbeWire } from "../cluster/wire.ts";
import { bracketed, isIpv6 } from "../net/text.ts";

const client = () => import("../api/hosts/client.ts");

async function bound(address: string, port: number): Promise<Socket> {
  const socket = createSocket(isIpv6(address) ? { type: "udp6", ipv6Only: true } : { type: "udp4" });
  try {
    socket.bind({ address, port, exclusive: true });
    await once(socket, "listening");
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const at = `${bracketed(address)}:${port}`;
    if (code === "EADDRINUSE") {
      throw addressInUse(
        `the cluster's UDP port ${at} is in use by another program: stop that program, or set another port with cluster.port. Beside Docker's swarm mode, set "cluster.port": 7956 and "vxlanPort": 4790 on all hosts`,
      );
    }
    throw unavailable(`cannot receive the cluster's datagrams at ${at}: ${message}; check the daemon's underlay addresses`);
  }
  // A datagram that can't be sent is lost, like others in the network. The next ones tell whether its host is alive.
  socket.on("error", () => {});
  socket.unref();
  return socket;
}

export const probeWire: ProbeWire = {
  async open(addresses, port, receive) {
    const sockets: Socket[] = [];
    try {
      for (const address of addresses) {
        const socket = await bound(address, port);
        socket.on("message", (datagram, from) => receive(datagram, from));
        sockets.push(socket);
      }
    } catch (error) {
      for (const socket of sockets) socket.close();
      throw error;
    }
    const socketFor = (address: string): Socket | undefined =>
      sockets.find((socket) => isIpv6(socket.address().address) === isIpv6(address));
    return {
      send: (datagram, address, to) => socketFor(address)?.send(datagram, to, address, () => {}),
      close: async () => void (await Promise.all(sockets.map((socket) => new Promise<void>((done) => void socket.close(done))))),
    };
  },
  async ping(place, identity, node, asClone) {
    using peer = (await client()).connectPeer(place, identity, { node });
    return await peer.ping(asClone);
  },
  async sync(place, identity, node, states) {
    using peer = (await client()).connectPeer(place, identity, { node });
    return await peer.sync(states);
  },
};
