// What each row of the first table in docs/docker-bridge.md covers. A row excuses a difference only while the manual has it, and names a case
// that must still show it.
// @reads docs/docker-bridge.md
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { type Case, DOCKER, type Network } from "./corpus.ts";
import { keyOf, NOTHING, type Observations } from "./observe.ts";
import type { Role } from "./site.ts";

export interface Difference {
  readonly kind: string;
  readonly who: string;
  readonly what: string;
  readonly bridge: string;
  readonly weft: string;
  readonly case: Case;
  readonly role: Role;
  readonly onBridge: Observations;
  readonly onWeft: Observations;
}

interface Row {
  /** `isDue` absent: the case shows it everywhere. */
  readonly example: { readonly name: string; isDue?(role: Role): boolean };
  covers(difference: Difference): boolean;
}

const [FIRST_SECTION = ""] = readFileSync(join(ROOT, "docs/docker-bridge.md"), "utf8").split("\n## ");

/** The first column of the page's first table. */
export const SUBJECTS: readonly string[] = [...FIRST_SECTION.matchAll(/^\| (.+?) \|/gm)].slice(1).map(([, subject]) => subject!);

const IPV6_MTU_MIN = 1280;

/** Docker removes the stub if the container joins one of its bridges afterwards. */
const hasStub = ({ onWeft, who, case: one }: Difference): boolean =>
  onWeft.get(keyOf("interfaces", who, "others")) === (hasFlag(one, "--live-restore") ? "dead with an address" : "dead") ||
  isBesideBridge(one, who);
const hasFlag = ({ dockerd = [] }: Case, text: string): boolean => dockerd.some((flag) => flag.includes(text));

/** The keys of a service's endpoints, by network. */
function endpointsOf({ services }: Case, service: string): Readonly<Record<string, { readonly interface_name?: string }>> {
  const { networks = ["default"], network_mode: mode } = services[service] ?? { networks: [] };
  if (mode !== undefined) return {};
  return Array.isArray(networks) ? Object.fromEntries(networks.map((name) => [name, {}])) : (networks as Record<string, object>);
}

/** The service whose network namespace a container has. */
const ownerOf = ({ services }: Case, who: string): string => services[who]?.network_mode?.replace("service:", "") ?? who;
const networksOf = (one: Case, who: string): Network[] =>
  Object.keys(endpointsOf(one, ownerOf(one, who))).map((name) => one.networks?.[name] ?? {});

function isBesideBridge(one: Case, who: string): boolean {
  const drivers = new Set(networksOf(one, who).map(({ driver }) => driver));
  return drivers.has("bridge") && drivers.has(undefined);
}

/** Of a question such as "tcp web's port 80 at uplink". */
function portIn(what: string): { readonly service: string; readonly atUplink: string } | null {
  const [, port, service] = /^(\w+ (\S+)'s port \w+) at /.exec(what) ?? [];
  return service === undefined ? null : { service, atUplink: `${port} at uplink` };
}

const isContainer = (who: string): boolean => who !== "the host" && who !== "outside";
const isGained = ({ kind, bridge }: Difference): boolean => kind === "reach" && bridge === NOTHING;
const isLost = ({ kind, weft }: Difference): boolean => kind === "reach" && weft === NOTHING;
/** Reports whether the question is about a container's own address. */
const isDirect = ({ what }: Difference): boolean => /^\w+ \S+@\S+$/.test(what);
/** Reports whether it is about an IPv6 address on a network that the client isn't on. */
const isAcrossNetworks = ({ who, what, case: one }: Difference): boolean =>
  isContainer(who) && what.endsWith("/6") && !(/@(.+)\/6$/.exec(what)![1]! in endpointsOf(one, ownerOf(one, who)));
/** Reports whether docker-proxy relays an IPv6 client by IPv4, where it used IPv6. */
const isRelayed = ({ kind, bridge, weft }: Difference): boolean =>
  kind === "source" && bridge.startsWith("gateway@") && `${weft}/6` === bridge;
/** Reports whether the server sees the client's own address, where it saw a gateway's. */
const isUnmasked = ({ kind, bridge, weft }: Difference): boolean =>
  kind === "source" && bridge.startsWith("gateway@") && !weft.startsWith("gateway@");

/** Reports whether Docker's bridge opens the port to other machines. */
function isPublic({ what, onBridge }: Difference): boolean {
  const port = portIn(what);
  return port !== null && (onBridge.get(keyOf("reach", "outside", port.atUplink)) ?? NOTHING) !== NOTHING;
}

export const ROWS: Readonly<Record<string, Row>> = {
  "`docker_gwbridge`": {
    example: { name: "plain" },
    covers: (one) =>
      (one.kind === "networks" && one.weft.replace("docker_gwbridge ", "") === one.bridge) ||
      (one.kind === "interfaces" &&
        hasStub(one) &&
        one.weft.replace(/\d|dead( with an address)?/g, "") === one.bridge.replace(/\d|nothing/g, "") &&
        one.weft.includes("eth0") === one.bridge.includes("eth0")),
  },
  "default route": {
    example: { name: "plain" },
    covers: (one) =>
      (one.kind === "metric" && Number(one.weft) === Number(one.bridge) + 1) ||
      (one.kind === "inspect" && /^(IPv6)?Gateway /.test(one.what) && one.weft === NOTHING && hasStub(one)),
  },
  "`docker ps`": {
    example: { name: "binding address" },
    covers: ({ kind, who, bridge, weft, case: one }) => {
      const networks = networksOf(one, who);
      const isHidden =
        networks.some(({ driver_opts = {} }) => /host_binding_ipv4|routed/.test(JSON.stringify(driver_opts))) ||
        (DOCKER < 25 && networks.some(({ driver, internal }) => driver === "bridge" && internal)) ||
        (DOCKER >= 29 && networks.length > 0 && networks.every(({ internal }) => internal)) ||
        Object.values(endpointsOf(one, who)).some(({ interface_name: name = "" }) => /^eth[1-9]/.test(name));
      const lacksIpv4 = networks.every(({ enable_ipv4: isOn }) => isOn === false);
      return kind === "ports" && (isHidden ? !weft.includes("->") : lacksIpv4 && weft.endsWith(bridge));
    },
  },
  "beside a Docker bridge": {
    example: { name: "behind a bridge" },
    // Sources and multicast follow the route, and Docker answers names with the address on the network that has it.
    // Before Docker 28, machines with a route reach published ports at the address on the bridge where Docker has bound them.
    covers: ({ kind, who, what, case: one }) =>
      DOCKER < 28 && who === "outside" && /^\w+ \S+@\S+$/.test(what)
        ? isBesideBridge(one, /^\w+ (\S+)@/.exec(what)![1]!)
        : what.startsWith("all ")
          ? Object.keys(one.services).some((service) => isBesideBridge(one, service))
          : (["route", "source", "name"].includes(kind) && isBesideBridge(one, who)) ||
            (kind === "source" && isBesideBridge(one, portIn(what)?.service ?? "")),
  },
  "published ports": {
    example: { name: "three networks" },
    covers: (one) =>
      (isContainer(one.who) && portIn(one.what) !== null && (isUnmasked(one) || (isGained(one) && isPublic(one)))) ||
      // The container asks a name server at its published port, whose answers docker-proxy sends from another address.
      (one.case.name === "name server" && one.kind === "name" && one.who === "app" && one.what.startsWith("hole") && one.weft === "far"),
  },
  "`br_netfilter`": {
    example: { name: "through a neighbour", isDue: () => DOCKER >= 28 && existsSync("/proc/sys/net/bridge") },
    covers: (one) => one.case.name === "through a neighbour" && one.who === "app" && isGained(one) && one.what.endsWith(" gate@a"),
  },
  "on a manager": {
    example: { name: "plain", isDue: (role) => role === "manager" },
    covers: ({ kind, role, bridge, weft }) =>
      role === "manager" && kind === "mtu" && Number(weft) >= IPV6_MTU_MIN && Number(weft) < Number(bridge),
  },
  "`default-network-opts`": {
    example: { name: "default IPv6" },
    covers: (one) => hasFlag(one.case, "enable_ipv6") && /\/6|IPv6/.test(`${one.what} ${one.bridge}`),
  },
  '`"iptables": false`': {
    example: { name: "no iptables" },
    covers: (one) =>
      hasFlag(one.case, "--iptables=false") &&
      ((one.kind === "source" && (portIn(one.what) === null || isRelayed(one))) || (isLost(one) && isDirect(one))),
  },
  '`"userland-proxy": false`': {
    example: { name: "no userland proxy" },
    covers: ({ kind, who, what, bridge, weft, case: one }) =>
      hasFlag(one, "--userland-proxy=false") &&
      ((kind === "ports" && weft !== NOTHING && bridge.startsWith(weft)) ||
        (kind === "source" && who !== "outside" && portIn(what) !== null) ||
        (kind === "reach" && bridge === NOTHING && what.endsWith("loopback/6"))),
  },
  "Docker before 28": {
    example: { name: "mail", isDue: () => DOCKER < 28 },
    covers: (one) => {
      const { who, what, weft } = one;
      const hasNat = what.endsWith(" router/6") && (isGained(one) || weft === "uplink/6");
      const lacksIcc = networksOf(one.case, who).some(({ driver_opts = {} }) => "com.docker.network.bridge.enable_icc" in driver_opts);
      const isIsolated = lacksIcc && what.endsWith("/6") && (what.startsWith("all ") || (isLost(one) && isDirect(one)));
      const isInternal = networksOf(one.case, who).length > 0 && networksOf(one.case, who).every(({ internal }) => internal);
      const hadGateway = DOCKER < 25 && isInternal && weft === NOTHING && /^(Gateway on|IPv[46]$|all |\w+ the host at )/.test(what);
      return (
        DOCKER < 28 &&
        (hadGateway ||
          isRelayed(one) ||
          hasNat ||
          isIsolated ||
          (isLost(one) && isDirect(one) && (who === "outside" || isAcrossNetworks(one))))
      );
    },
  },
};

/** Returns the subject of the row that covers the difference. */
export const rowOf = (difference: Difference): string | undefined => SUBJECTS.find((subject) => ROWS[subject]?.covers(difference));
