// StaticPeerService over the controller.
import type { Controller } from "../controller/controller.ts";
import type { PeerView } from "../controller/types.ts";
import type { NetworkRecord, PeerRecord } from "../records/records.ts";
import type { StaticPeer } from "./generated/weft/v1/StaticPeer.ts";
import { encryptionText, espRemoteText } from "./key.ts";
import { destroySecret, peerSecret } from "./peer-secret.ts";
import type { AllHandlers } from "./server.ts";

function staticPeerMessage(record: PeerView, networks: readonly NetworkRecord[]): StaticPeer {
  return {
    address: record.address,
    port: record.port,
    networkId: record.networkId ?? "",
    networkName: networks.find((one) => one.id === record.networkId)?.name ?? "",
    createdAt: record.createdAt,
    encryption: encryptionText(record.keyed),
    forwardSecrecy: record.keyed?.kind === "seed",
    espTransport: record.keyed?.transport ?? "",
    localId: record.keyed?.localId ?? "",
    peerId: record.keyed?.peerId ?? "",
    leftOutOf: [...record.leftOutOf],
    espRemote: espRemoteText(record.keyed),
  };
}

export function staticPeerHandlers(controller: Controller): AllHandlers["staticPeer"] {
  const optional = (text: string): string | undefined => (text === "" ? undefined : text);
  const viewIn = (listed: readonly PeerView[], peer: PeerRecord): PeerView =>
    listed.find(({ address, networkId }) => address === peer.address && networkId === peer.networkId) ?? {
      ...peer,
      keyed: null,
      leftOutOf: [],
    };
  const view = (peer: PeerRecord): StaticPeer => staticPeerMessage(viewIn(controller.peers.list(), peer), controller.networks.list());
  return {
    async Add(request) {
      const port = request.port === 0 ? undefined : request.port;
      const secret = peerSecret(request);
      try {
        return { peer: view(await controller.peers.add(request.address, port, optional(request.network), secret)) };
      } catch (error) {
        if (secret !== undefined) destroySecret(secret);
        throw error;
      }
    },
    async Remove(request) {
      const listed = controller.peers.list();
      const networks = controller.networks.list();
      const removed = await controller.peers.remove(request.address, optional(request.network));
      return { peer: staticPeerMessage(viewIn(listed, removed), networks) };
    },
    async List() {
      return { peers: controller.peers.list().map((peer) => staticPeerMessage(peer, controller.networks.list())) };
    },
  };
}
