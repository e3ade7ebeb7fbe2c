// The objects that Weft creates for domains: the service `door`, which publishes the ports of HTTP and HTTPS, its network, and its members.
// They are marked by a label.
import type { PublishedPort, SandboxRecord } from "./records.ts";

export const DOOR_LABEL = "weft.door";
/** A node's label. "off": it doesn't open the ports of the cluster's door. "on": it takes them as soon as they are free. */
export const DOOR_PORTS_LABEL = "weft.door.ports";
/** The labels of what Weft has created, and so removes again. */
export const DOOR_LABELS = { [DOOR_LABEL]: "managed" };
/** The name of the service, and the alias that doors have on other networks. */
export const DOOR = "door";
export const DOOR_NETWORK = "doors";
/** The names of a host's own service and network, if it also has the cluster's. */
export const HOST_DOOR = "host-door";
export const HOST_DOOR_NETWORK = "host-doors";
/** In the setting `door.private`: private addresses, and the hosts' containers and LANs. */
export const LOCAL_VISITORS = "local";

/** Where hosts publish the door's ports, from the settings. */
export interface DoorBinding {
  /** Empty: all. */
  readonly addresses: readonly string[];
  readonly httpPort: number;
  readonly httpsPort: number;
}

export const USUAL_BINDING: DoorBinding = { addresses: [], httpPort: 80, httpsPort: 443 };

/** Reports whether only the host's own programs reach the port. */
export const isAtLoopback = ({ hostAddress }: PublishedPort): boolean => hostAddress === "::1" || hostAddress?.startsWith("127.") === true;

/** Reports whether the sandbox, service or network is the front door's. A container's labels may come from its image, and don't count. */
export const isDoor = ({ labels, engine }: Pick<SandboxRecord, "labels" | "engine">): boolean =>
  engine === undefined && DOOR_LABEL in labels;

/** Reports whether a host of a cluster runs a door if it has Caddy. Managers can read all keys anyway, so they do unless told otherwise. */
export const mayBeDoor = ({ role, labels }: { readonly role: string; readonly labels: Readonly<Record<string, string>> }): boolean =>
  labels[DOOR_LABEL] === "on" || (role === "manager" && labels[DOOR_LABEL] !== "off");
