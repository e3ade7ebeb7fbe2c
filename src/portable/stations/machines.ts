// DHCP and router advertisements for the machines of a portable daemon. src/machines answers them, and gets the frames of interfaces in
// memory where Linux gives it packet sockets. router.ts forwards their other packets where that is needed.
import { SOLICITATION } from "../../machines/advertisement.ts";
import { SERVER_PORT as DHCPV4_PORT } from "../../machines/dhcpv4.ts";
import { SERVER_PORT as DHCPV6_PORT } from "../../machines/dhcpv6.ts";
import { LeasedMachines } from "../../machines/leased.ts";
import type { MachineServicesOptions } from "../../machines/machines.ts";
import type { MachineService } from "../../machines/served.ts";
import { ICMP, packetOf, readDatagram } from "../../net/packets.ts";
import type { Id } from "../../records/records.ts";
import { ownUid } from "../../system/folders.ts";
import type { MemoryInterface } from "./interface.ts";
import type { MemoryNamespaces } from "./namespaces.ts";
import { route } from "./router.ts";

/** A client needs about ten answers to start. More requests are dropped, as by a full socket. */
const WAITING_MAX = 20;

function isRequest(frame: Buffer): boolean {
  const packet = packetOf(frame);
  if (packet === undefined) return false;
  if (packet.protocol === ICMP[6]) return packet.payload[0] === SOLICITATION;
  return readDatagram(packet, packet.family === 4 ? DHCPV4_PORT : DHCPV6_PORT) !== undefined;
}

interface Requests {
  readonly from: MemoryInterface;
  readonly waiting: Buffer[];
  readonly listener: (frame: Buffer) => void;
  /** Whether the reader has found no request, and waits for a call. */
  isIdle: boolean;
}

function requestSockets(namespaces: MemoryNamespaces): MachineServicesOptions["native"] {
  const open = new Map<number, Requests>();
  let lastNumber = 0;
  return {
    async openRequests(namespace, interfaceName, onRequest) {
      const listener = (frame: Buffer): void => {
        if (requests.waiting.length === WAITING_MAX || !isRequest(frame)) return;
        requests.waiting.push(frame);
        if (requests.isIdle) queueMicrotask(onRequest);
        requests.isIdle = false;
      };
      const requests: Requests = { from: namespaces.interfaceIn(namespace, interfaceName), waiting: [], listener, isIdle: true };
      requests.from.listeners.add(listener);
      open.set(++lastNumber, requests);
      return lastNumber;
    },
    takeRequest(socket) {
      const requests = open.get(socket)!;
      requests.isIdle = requests.waiting.length === 0;
      return requests.waiting.shift() ?? null;
    },
    sendFrame: (socket, frame) => open.get(socket)!.from.transmit(frame),
    async closeRequests(socket) {
      const requests = open.get(socket);
      requests?.from.listeners.delete(requests.listener);
      open.delete(socket);
    },
  };
}

export class PortableMachines extends LeasedMachines {
  readonly #namespaces: MemoryNamespaces;

  constructor(namespaces: MemoryNamespaces, folder: string, log: MachineServicesOptions["log"]) {
    super({ native: requestSockets(namespaces), folder, log });
    this.#namespaces = namespaces;
  }

  override serve(id: Id, namespacePath: string, service: MachineService): Promise<void> {
    route(this.#namespaces, namespacePath, service);
    return super.serve(id, namespacePath, service);
  }

  /** Only the daemon's user can use its sockets. */
  userOf(): number {
    return ownUid();
  }
}
