// All settings of the daemon in one table, with their types, defaults and descriptions. In the file (--config) they are nested JSON; flags
// and --set use their path ("datapath.spinUs"). Unknown keys are refused, with a suggestion.
import { hostname } from "node:os";
import { z } from "zod";
import { FDB_SLOTS_DEFAULT, FDB_SLOTS_MAX, MTU_MAX, MTU_MIN } from "../../wasm/shared/limits.ts";
import { VNI_MAX, VXLAN_PORT } from "../../wasm/shared/protocol.ts";
import { LATER_PRIVATE_ENDINGS } from "../net/domain.ts";
import {
  BRIDGE_MTU_BYTES,
  CLUSTER_PORT,
  DEFAULT_SOCKET,
  DEFAULT_STATE_DIR,
  DOCKER_API,
  DOCKER_PLUGIN,
  DOOR_UID,
  ETCD_CLIENT_PORT,
  ETCD_PEER_PORT,
  FAULTS_MIB,
  PODMAN_API,
  RELAY_MBIT_MANAGER,
  RELAY_MBIT_MAX,
  SPIN_US_DEFAULT,
  SPIN_US_MAX,
  WORKERS_DEFAULT,
  WORKERS_MAX,
} from "./defaults.ts";

const port = z.int().min(1).max(65535);
/** No key encrypts more packets than this. The limits for nonces and for the probability of forgeries are higher. */
const PACKETS_MAX = 2 ** 32;
const BYTES_MAX = 2 ** 38;
const INTERFACE_NAME = /^[A-Za-z0-9_][A-Za-z0-9_.-]{0,14}$/;
const NODE_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$/;

const address = z.union([z.ipv4(), z.ipv6()], { error: "must be an IP address" });
const hostPort = z.string().regex(/^(\[[0-9a-f:]+\]|[^:\s]+):\d{1,5}$/i, { error: 'must be host:port: "127.0.0.1:9469"' });
const manager = z.union([address, z.string().regex(/^(\[[0-9a-f:]+\]|[^:[\]\s]+)(:\d{1,5})?$/i)], {
  error: 'must be a name or an address, with a port if it isn\'t cluster.port: "db-1", "192.0.2.1:7946"',
});
const folder = z.string().startsWith("/", { error: "must be an absolute path" });
const powerOfTwo = (value: number): boolean => (value & (value - 1)) === 0;

/** A path that starts with "~" is a mistake: only a shell replaces it with the home folder, and only at the start of a word. */
const location = z
  .string()
  .min(1)
  .refine((text) => !text.startsWith("~"), { error: 'must not start with "~", which only shells expand: write the whole path' });

export const schema = z.strictObject({
  stateDir: location.default(DEFAULT_STATE_DIR).describe("folder for everything that must survive a restart"),
  socket: location.default(DEFAULT_SOCKET).describe("Unix socket of the API; must be the same path as in systemd's weft.socket"),
  nodeName: z
    .string()
    .regex(NODE_NAME, { error: "must only contain letters, digits, _ . and -, and have at most 63 characters" })
    .default(() => hostname())
    .meta({ description: "name of this node", defaultText: "the host's name" }),
  underlayAddresses: z
    .array(address)
    .max(2)
    .default([])
    .describe(
      "this host's addresses for VXLAN, at most one IPv4 and one IPv6 address; if not set, the host chooses one when it joins a cluster",
    ),
  vxlanPort: port.default(VXLAN_PORT).describe("UDP port of VXLAN"),
  cluster: z
    .strictObject({
      port: port.default(CLUSTER_PORT).describe("TCP and UDP port that the hosts of a cluster use to talk to each other"),
      managers: z.array(manager).default([]).describe("more managers to try if none of the known ones answers: names or addresses"),
      etcdPeerPort: port
        .default(ETCD_PEER_PORT)
        .describe("TCP port for the members of the etcd that `weft cluster init --store managed-etcd` creates; applies to all managers"),
      etcdClientPort: port.default(ETCD_CLIENT_PORT).describe("TCP port at which managers reach that etcd"),
    })
    .prefault({}),
  docker: z
    .strictObject({
      plugin: location
        .nullable()
        .default(null)
        .describe(
          `socket on which Docker finds Weft as a driver, such as ${DOCKER_PLUGIN}; its name is the driver's; null: only that of weft-docker.socket`,
        ),
      api: location.default(DOCKER_API).describe("socket of Docker's API, used to find out the names of containers, and to let them sleep"),
      firewall: z
        .boolean()
        .default(true)
        .describe("whether Weft keeps a chain in iptables that exempts its networks from Docker's DROP policy"),
    })
    .prefault({}),
  podman: z
    .strictObject({ api: location.default(PODMAN_API).describe("socket of podman's API, used to let containers sleep") })
    .prefault({}),
  kubernetes: z
    .strictObject({
      config: location
        .nullable()
        .default(null)
        .describe(
          "makes this host a Kubernetes node with Weft's network: path of a kubeconfig file, or pod, which means the account of the daemon's pod; null: no node",
        ),
      podCidrs: z
        .array(z.union([z.cidrv4(), z.cidrv6()], { error: 'must be a subnet: "10.244.0.0/16"' }))
        .min(1)
        .refine((all) => new Set(all.map((one) => one.includes(":"))).size === all.length, {
          error: "must have at most one subnet of each family",
        })
        .default(["10.244.0.0/16"])
        .describe("the subnets of all pods, at most one of each family: the same as --cluster-cidr of kube-controller-manager"),
      encapsulate: z
        .enum(["auto", "always", "never"])
        .default("auto")
        .describe("whether packets between nodes travel inside VXLAN: auto (only where packets don't arrive without it), always, or never"),
      vni: z.int().min(1).max(VNI_MAX).default(1).describe("VXLAN network identifier for these packets, the same on all nodes"),
      cniLists: folder.default("/etc/cni/net.d").describe("folder where container runtimes look for CNI's configuration"),
      cniPlugins: folder.default("/opt/cni/bin").describe("folder where container runtimes look for CNI's plugins"),
    })
    .prefault({}),
  resolvConf: location.default("/etc/resolv.conf").describe("file with the DNS servers for names that Weft doesn't know"),
  bridge: z
    .strictObject({
      enabled: z.boolean().default(true).describe("whether the network `bridge` exists, for sandboxes without --network"),
      interfaceName: z
        .string()
        .regex(INTERFACE_NAME, { error: "must be the name of an interface: at most 15 letters, digits, _ . and -" })
        .nullable()
        .default(null)
        .describe("name of the gateway's interface on the host; null: the first free name of weft0, weft1, ..."),
      ipv4: z
        .cidrv4({ error: 'must be an address and a length: "10.9.0.1/16"' })
        .nullable()
        .default(null)
        .describe("the gateway's address with the length of the subnet; null: a subnet from a default pool"),
      ipv6: z
        .cidrv6({ error: 'must be an address and a length: "fd00:9::1/64"' })
        .nullable()
        .default(null)
        .describe("the same for IPv6; null: a unique local subnet, if enableIpv6 is true"),
      enableIpv6: z.boolean().default(false).describe("whether the network has IPv6"),
      icc: z.boolean().default(true).describe("whether its sandboxes can reach each other"),
      masquerade: z.boolean().default(true).describe("whether its sandboxes use the host's address for outbound connections"),
      mtuBytes: z
        .int()
        .min(MTU_MIN)
        .max(MTU_MAX)
        .default(BRIDGE_MTU_BYTES)
        .meta({ description: "size of its largest IP packet", defaultText: "1500, without root 65520" }),
    })
    .prefault({}),
  egress: z
    .boolean()
    .default(true)
    .describe(
      "whether sandboxes that are only on overlays can reach outside addresses, through this host's address on the overlay or through the network weft_gwbridge",
    ),
  metrics: hostPort.nullable().default(null).describe("host:port on which Prometheus metrics are served; null: none"),
  log: z
    .strictObject({
      level: z.enum(["trace", "debug", "info", "warn", "error", "fatal", "silent"]).default("info").describe("lowest level that is logged"),
      format: z.enum(["json", "text"]).nullable().default(null).describe("null: text on a terminal, otherwise json"),
    })
    .prefault({}),
  datapath: z
    .strictObject({
      fdbSlots: z
        .int()
        .min(1024)
        .max(FDB_SLOTS_MAX)
        .refine(powerOfTwo, { error: "must be a power of two" })
        .default(FDB_SLOTS_DEFAULT)
        .describe("size of the forwarding database, a power of two; an entry takes 16 bytes"),
      spinUs: z
        .int()
        .min(0)
        .max(SPIN_US_MAX)
        .default(SPIN_US_DEFAULT)
        .describe(
          "the longest time in microseconds for which a worker polls before it sleeps. It only polls if frames often arrive that soon; 0: never",
        ),
      workers: z
        .int()
        .min(1)
        .max(WORKERS_MAX)
        .default(WORKERS_DEFAULT)
        .describe(
          "threads that forward packets. Encrypted networks, services and virtual machines all use the first thread; other traffic is shared among them",
        )
        .meta({ defaultText: "one for every two processors, at most 8" }),
      wholeFrames: z
        .boolean()
        .default(true)
        .describe(
          "whether TCP between hosts that run Weft can use Weft's own framing, which needs less processor time than VXLAN; false: VXLAN only",
        ),
      kernel: z
        .boolean()
        .default(true)
        .describe("whether the kernel forwards TCP, UDP and pings once the packet engine has let a connection pass, which is faster"),
      secondPort: z
        .boolean()
        .default(true)
        .describe(
          "whether TCP between the hosts of a cluster also uses the UDP port after `vxlanPort` where that is open, which is faster",
        ),
      trustContainers: z
        .boolean()
        .default(false)
        .describe(
          "whether all containers and `--netns` sandboxes get the fast path, even if they may have NET_ADMIN. With it, they can reach all networks of the host",
        ),
      crypto: z
        .enum(["auto", "native", "wasm"])
        .default("auto")
        .describe(
          "what encrypts the traffic of encrypted networks: native code (native), the engine (wasm), or native code if possible (auto)",
        ),
      auditIntervalS: z.int().min(0).default(60).describe("seconds between audits of the engine's tables; 0: only on `weft audit`"),
      trapOnSignal: z.boolean().default(false).describe("for tests: SIGUSR2 makes the engine trap, so that it has to recover"),
    })
    .prefault({}),
  keys: z
    .strictObject({
      rekeyS: z.int().min(1).default(43_200).describe("seconds after which encrypted overlays get new keys"),
      packetLimit: z.int().min(1024).max(PACKETS_MAX).default(PACKETS_MAX).describe("packets after which they get new keys"),
      byteLimit: z.int().min(65_536).max(BYTES_MAX).default(BYTES_MAX).describe("bytes after which they get new keys"),
      keepaliveS: z
        .int()
        .min(0)
        .max(3600)
        .default(20)
        .describe("seconds between two datagrams that keep a NAT's mapping open; 0: none are sent"),
    })
    .prefault({}),
  relay: z
    .strictObject({
      mbit: z
        .int()
        .min(0)
        .max(RELAY_MBIT_MAX)
        .nullable()
        .default(null)
        .meta({
          description: "how many Mbit/s this host relays between hosts of the cluster that can't reach each other; 0: it doesn't relay",
          defaultText: `${RELAY_MBIT_MANAGER} on managers, 0 on workers`,
        }),
      avoid: z.boolean().default(false).describe("whether this host never sends traffic through relays, and so reaches fewer hosts"),
    })
    .prefault({}),
  door: z
    .strictObject({
      trust: z
        .array(z.union([z.cidrv4(), z.cidrv6(), address], { error: 'must be an address or a subnet: "192.0.2.0/24"' }))
        .default([])
        .describe("addresses and subnets of proxies in front of this host's door, whose X-Forwarded-For it believes"),
      private: z
        .array(
          z.union([z.literal("local"), z.cidrv4(), z.cidrv6(), address], {
            error: 'must be "local", an address or a subnet: "192.0.2.0/24"',
          }),
        )
        .default(["local"])
        .describe(
          "addresses and subnets that may visit private names at this host's door; local: private addresses, the hosts and their LANs",
        ),
      caddy: z
        .string()
        .startsWith("/", { error: 'must be a whole path, such as "/opt/caddy/caddy"' })
        .nullable()
        .default(null)
        .describe("path of the Caddy for domains; null: `caddy` in PATH if it is new enough, or else that of the package weft-caddy"),
      uid: z
        .int()
        .min(1)
        .max(2 ** 31 - 1)
        .default(DOOR_UID)
        .describe("number of the user and the group that Caddy runs as; nothing else on this host may use it"),
      httpPort: port.default(80).describe("the hosts' port for the door's HTTP; the same on all managers"),
      httpsPort: port.default(443).describe("the hosts' port for the door's HTTPS; the same on all managers"),
      addresses: z
        .array(address)
        .default([])
        .describe("the hosts' addresses that have the door's ports; empty: all; the same on all managers"),
    })
    .refine(({ httpPort, httpsPort }) => httpPort !== httpsPort, { path: ["httpsPort"], error: "must differ from door.httpPort" })
    .prefault({}),
  acme: z
    .strictObject({
      directory: z
        .url({ protocol: /^https$/, error: 'must be a URL that starts with "https://"' })
        .default("https://acme-v02.api.letsencrypt.org/directory")
        .meta({
          description: "ACME directory of the authority that certifies domains; the same on all managers",
          defaultText: "Let's Encrypt's",
        }),
      root: location
        .nullable()
        .default(null)
        .describe("PEM file with the root that the directory's own certificate is from; null: the roots that this host trusts"),
      endings: z
        .array(z.enum(LATER_PRIVATE_ENDINGS, { error: `must be one of ${LATER_PRIVATE_ENDINGS.join(", ")}` }))
        .default([])
        .describe("private endings, such as corp, that this authority certifies instead of Weft's own; the same on all managers"),
      check: z.boolean().default(true).describe("whether Weft checks DNS and port 80 of a domain before it asks for a certificate"),
    })
    .prefault({}),
  faults: z
    .strictObject({
      allowed: z.boolean().nullable().default(null).meta({
        description: "whether `weft fault` can disturb the network between this host's sandboxes",
        defaultText: "false on hosts of a cluster, true on others",
      }),
      mib: z
        .int()
        .min(1)
        .max(1024)
        .default(FAULTS_MIB)
        .describe("MiB of memory for packets that `weft fault add --delay` holds back. Packets that don't fit are dropped as `fault-full`"),
    })
    .prefault({}),
  plugins: z
    .strictObject({
      sockets: z.array(folder).default(["/run/docker/plugins"]).describe("folders with plugins' sockets: NAME.sock"),
      specs: z
        .array(folder)
        .default(["/etc/docker/plugins", "/usr/lib/docker/plugins"])
        .describe("folders with files that contain plugins' addresses: NAME.spec, NAME.json"),
      retryS: z.number().min(0).max(60).default(15).describe("seconds for which Weft keeps trying to reach a plugin"),
    })
    .prefault({}),
});

export type Config = z.output<typeof schema>;

export interface Setting {
  /** For example "datapath.spinUs". */
  readonly path: string;
  readonly doc: string;
  readonly default: unknown;
  /** The default for documents: JSON, or words if it depends on the host. */
  readonly defaultText: string;
}

type Shape = Readonly<Record<string, z.ZodType>>;

/** The fields of an object, even of one with defaults; undefined for other types. */
function shapeOf(type: z.ZodType): Shape | undefined {
  if (type instanceof z.ZodObject) return type.shape as Shape;
  return type instanceof z.ZodPrefault ? shapeOf(type.unwrap() as z.ZodType) : undefined;
}

function settingsOf(shape: Shape, prefix: string): Setting[] {
  return Object.entries(shape).flatMap(([name, type]) => {
    const inner = shapeOf(type);
    if (inner !== undefined) return settingsOf(inner, `${prefix}${name}.`);
    const value = type.parse(undefined);
    return [
      {
        path: prefix + name,
        doc: type.description ?? "",
        default: value,
        defaultText: String(type.meta()?.defaultText ?? JSON.stringify(value)),
      },
    ];
  });
}

export const SETTINGS: readonly Setting[] = settingsOf(schema.shape as Shape, "");

const valueAt = (config: Config, path: string): unknown =>
  path.split(".").reduce((value, name) => (value as Readonly<Record<string, unknown>>)[name], config as unknown);

/** The output of `weft daemon --settings`: all defaults, or the values of `config`, followed by the default where it differs. */
export function describeSettings(config?: Config): string {
  const rows = SETTINGS.map(({ path, doc, default: standard }) => {
    const [value, before] = [JSON.stringify(config === undefined ? standard : valueAt(config, path)), JSON.stringify(standard)];
    return [path, value, value === before ? doc : `${doc} (default: ${before})`] as const;
  });
  const widths = [0, 1].map((at) => Math.max(...rows.map((row) => row[at]!.length)));
  return rows.map((row) => `${row[0].padEnd(widths[0]!)}  ${row[1].padEnd(widths[1]!)}  ${row[2]}\n`).join("");
}
