// All settings of the daemon in one table, with their types, defaults and descriptions. In the file (--config) they are nested JSON; flags
// and --set use their path ("datapath.spinUs"). Unknown keys are refused, with a suggestion.
import { hostname } from "node:os";
import { z } from "zod";
import { FDB_SLOTS_DEFAULT, FDB_SLOTS_MAX, MTU_MAX, MTU_MIN } from "../../wasm/shared/limits.ts";
import { VNI_MAX, VXLAN_PORT } from "../../wasm/shared/protocol.ts";
import { hostPath, SERVES_HOST } from "../base/platform.ts";
import { LATER_PRIVATE_ENDINGS } from "../net/domain.ts";
import {
  ACME_UID,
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
  OUTAGE_S_MAX,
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
const isWebUrl = (text: string): boolean => /^https?:\/\/[^\s/]\S*$/i.test(text) && URL.canParse(text);
const powerOfTwo = (value: number): boolean => (value & (value - 1)) === 0;

/** A path that starts with "~" is a mistake: only a shell replaces it with the home folder, and only at the start of a word. */
const location = z
  .string()
  .min(1)
  .refine((text) => !text.startsWith("~"), { error: 'must not start with "~", which only shells expand: write the whole path' });

export const schema = z.strictObject({
  stateDir: location.default(DEFAULT_STATE_DIR).describe("directory for persistent state"),
  socket: location.default(DEFAULT_SOCKET).describe("API socket; must match systemd's weft.socket"),
  nodeName: z
    .string()
    .regex(NODE_NAME, { error: "must only contain letters, digits, _ . and -, and have at most 63 characters" })
    .default(() => hostname())
    .meta({ description: "name of this node", defaultText: "the host's name" }),
  underlayAddresses: z
    .array(address)
    .max(2)
    .default([])
    .describe("local VXLAN addresses, at most one IPv4 and one IPv6; empty: chosen when the host joins a cluster"),
  vxlanPort: port.default(VXLAN_PORT).describe("UDP port for VXLAN"),
  cluster: z
    .strictObject({
      port: port.default(CLUSTER_PORT).describe("TCP and UDP port for cluster control traffic"),
      managers: z.array(manager).default([]).describe("names or addresses of fallback managers, tried if no known manager responds"),
      etcdPeerPort: port
        .default(ETCD_PEER_PORT)
        .describe("peer port of the managed etcd (`--store managed-etcd`); applies to all managers"),
      etcdClientPort: port.default(ETCD_CLIENT_PORT).describe("client port of the managed etcd"),
    })
    .prefault({}),
  docker: z
    .strictObject({
      plugin: location
        .nullable()
        .default(SERVES_HOST ? DOCKER_PLUGIN : null)
        .describe(
          `Docker plugin socket, such as ${DOCKER_PLUGIN}; its file name is the driver name; null: only systemd's weft-docker.socket`,
        ),
      api: location.default(DOCKER_API).describe("Docker's API socket, used to look up container names and for sleep"),
      groupAccess: z.boolean().default(true).describe("let the group docker use the API socket, if Docker already makes that group root"),
      firewall: z.boolean().default(true).describe("maintain Weft's chains in iptables and its interfaces in firewalld's zone docker"),
    })
    .prefault({}),
  podman: z.strictObject({ api: location.default(PODMAN_API).describe("podman's API socket, used for sleep") }).prefault({}),
  kubernetes: z
    .strictObject({
      config: location
        .nullable()
        .default(null)
        .describe("enables Kubernetes networking: the path of a kubeconfig file, or `pod` to use the daemon pod's service account"),
      podCidrs: z
        .array(z.union([z.cidrv4(), z.cidrv6()], { error: 'must be a subnet: "10.244.0.0/16"' }))
        .min(1)
        .refine((all) => new Set(all.map((one) => one.includes(":"))).size === all.length, {
          error: "must have at most one subnet of each family",
        })
        .default(["10.244.0.0/16"])
        .describe("pod subnets, at most one per IP family; must match kube-controller-manager's --cluster-cidr"),
      encapsulate: z
        .enum(["auto", "always", "never"])
        .default("auto")
        .describe("use VXLAN between nodes: always, never, or auto (only where direct routing fails)"),
      vni: z.int().min(1).max(VNI_MAX).default(1).describe("VNI for pod traffic; must match on all nodes"),
      cniLists: folder.default("/etc/cni/net.d").describe("CNI configuration directory"),
      cniPlugins: folder.default("/opt/cni/bin").describe("CNI plugin directory"),
    })
    .prefault({}),
  resolvConf: location.default(hostPath("/etc/resolv.conf")).describe("file that lists the upstream DNS servers"),
  bridge: z
    .strictObject({
      enabled: z.boolean().default(true).describe("create the default network `bridge`, for sandboxes without --network"),
      interfaceName: z
        .string()
        .regex(INTERFACE_NAME, { error: "must be the name of an interface: at most 15 letters, digits, _ . and -" })
        .nullable()
        .default(null)
        .describe("its gateway interface on the host; null: the first unused of weft0, weft1, ..."),
      ipv4: z
        .cidrv4({ error: 'must be an address and a length: "10.9.0.1/16"' })
        .nullable()
        .default(null)
        .describe("its IPv4 gateway in CIDR notation; null: a subnet from a default pool"),
      ipv6: z
        .cidrv6({ error: 'must be an address and a length: "fd00:9::1/64"' })
        .nullable()
        .default(null)
        .describe("its IPv6 gateway in CIDR notation; null: a unique local subnet"),
      enableIpv6: z.boolean().default(false).describe("enable IPv6 on it"),
      icc: z.boolean().default(true).describe("allow traffic between its sandboxes"),
      masquerade: z.boolean().default(true).describe("masquerade its outbound traffic"),
      mtuBytes: z
        .int()
        .min(MTU_MIN)
        .max(MTU_MAX)
        .default(BRIDGE_MTU_BYTES)
        .meta({ description: "its MTU", defaultText: "1500, without root 65520" }),
    })
    .prefault({}),
  egress: z
    .boolean()
    .default(true)
    .describe("give overlay-only sandboxes outbound access, through this host's overlay address or the network weft_gwbridge"),
  metrics: hostPort.nullable().default(null).describe("host:port for Prometheus metrics; null: disabled"),
  history: z.boolean().default(true).describe("remember for 90 days what each container talks to; false: also deletes the history"),
  notify: z
    .strictObject({
      url: z
        .string()
        .refine(isWebUrl, { error: 'must be a URL without spaces, such as "https://ntfy.sh/TOPIC"' })
        .nullable()
        .default(null)
        .describe("URL that notices about new connections and lasting errors are posted to, such as a topic of ntfy; null: none"),
    })
    .prefault({}),
  log: z
    .strictObject({
      level: z.enum(["trace", "debug", "info", "warn", "error", "fatal", "silent"]).default("info").describe("minimum log level"),
      format: z
        .enum(["json", "text"])
        .nullable()
        .default(null)
        .describe("text or json; null: text on a terminal and in the journal, otherwise json"),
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
        .describe("size of the forwarding database (FDB), a power of two; 16 bytes per entry"),
      spinUs: z
        .int()
        .min(0)
        .max(SPIN_US_MAX)
        .default(SPIN_US_DEFAULT)
        .describe("microseconds for which a worker thread may busy-poll under load before it blocks; 0: never"),
      workers: z
        .int()
        .min(1)
        .max(WORKERS_MAX)
        .default(WORKERS_DEFAULT)
        .describe("number of packet engine threads")
        .meta({ defaultText: "half the CPUs, at most 8" }),
      wholeFrames: z
        .boolean()
        .default(true)
        .describe("let the packet engine send TCP to other Weft hosts as whole frames, which saves CPU; false: VXLAN only"),
      kernel: z.boolean().default(true).describe("enable the BPF fast path"),
      secondPort: z
        .boolean()
        .default(true)
        .describe("also use UDP port `vxlanPort` + 10000 between cluster hosts, for higher TCP throughput"),
      outageS: z
        .int()
        .min(0)
        .max(OUTAGE_S_MAX)
        .nullable()
        .default(null)
        .describe(
          "seconds for which traffic and DNS continue while the daemon is down or hung; null: 600 in a cluster, otherwise no limit",
        ),
      trustContainers: z
        .boolean()
        .default(false)
        .describe(
          "give all containers and `--netns` sandboxes the fast path. Those with NET_ADMIN can then reach every network on the host",
        ),
      crypto: z
        .enum(["auto", "native", "wasm"])
        .default("auto")
        .describe("cipher implementation: native, wasm, or auto (native if available; wasm on a portable host)"),
      auditIntervalS: z.int().min(0).default(60).describe("seconds between audits of the engine's tables; 0: only on `weft audit`"),
      trapOnSignal: z.boolean().default(false).describe("for tests: SIGUSR2 makes the engine trap, so that it has to recover"),
    })
    .prefault({}),
  keys: z
    .strictObject({
      rekeyS: z
        .int()
        .min(1)
        .default(43_200)
        .describe("rekey after this many seconds; pairs with handshakes rekey after 3600 at the latest"),
      packetLimit: z.int().min(1024).max(PACKETS_MAX).default(PACKETS_MAX).describe("rekey after this many packets"),
      byteLimit: z.int().min(65_536).max(BYTES_MAX).default(BYTES_MAX).describe("rekey after this many bytes"),
      keepaliveS: z.int().min(0).max(3600).default(20).describe("seconds between NAT keepalives; 0: disabled"),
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
          description: "Mbit/s that this host may relay for hosts that can't reach each other; 0: don't relay",
          defaultText: `${RELAY_MBIT_MANAGER} on managers, 0 on workers`,
        }),
      avoid: z.boolean().default(false).describe("never send through a relay, even if that leaves hosts unreachable"),
    })
    .prefault({}),
  door: z
    .strictObject({
      trust: z
        .array(z.union([z.cidrv4(), z.cidrv6(), address], { error: 'must be an address or a subnet: "192.0.2.0/24"' }))
        .default([])
        .describe("addresses and subnets of proxies whose X-Forwarded-For this host's front door trusts"),
      private: z
        .array(
          z.union([z.literal("local"), z.cidrv4(), z.cidrv6(), address], {
            error: 'must be "local", an address or a subnet: "192.0.2.0/24"',
          }),
        )
        .default(["local"])
        .describe(
          "client addresses and subnets that may access private domains on this host; local: private addresses and the hosts' LANs; 127.0.0.1: the hosts' programs",
        ),
      caddy: z
        .string()
        .startsWith("/", { error: 'must be a whole path, such as "/opt/caddy/caddy"' })
        .nullable()
        .default(null)
        .describe("path to Caddy; null: that of the package weft-caddy, unless it is missing or the host already uses `caddy` in PATH"),
      uid: z
        .int()
        .min(1)
        .max(2 ** 31 - 1)
        .default(DOOR_UID)
        .describe("UID and GID that Caddy runs as; nothing else on this host may use them"),
      sharedKeys: z
        .array(z.string().regex(/^(\*\.)?[a-z0-9.-]+$/, { error: 'must be a domain\'s name in lower case: "mail.example.com"' }))
        .default([])
        .describe("domains whose certificate files this host writes although the key is also valid for other services or names"),
      keepConnections: z
        .boolean()
        .default(true)
        .describe("whether GET, HEAD and OPTIONS use kept connections to containers, and may be repeated; false: no request is repeated"),
      compression: z.boolean().default(false).describe("whether the front door compresses text with zstd or gzip"),
      accessLog: z
        .string()
        .regex(/^\/(?!(?:var\/)?run(?:\/|$))/, { error: 'must be the whole path of a folder outside /run, such as "/var/log/weft"' })
        .nullable()
        .default(null)
        .describe("folder for the front door's access log; null: none is written"),
      httpPort: port.default(80).describe("the front door's HTTP port; must match on all managers"),
      httpsPort: port.default(443).describe("its HTTPS port; must match on all managers"),
      addresses: z.array(address).default([]).describe("host addresses that it listens on; empty: all; must match on all managers"),
    })
    .refine(({ httpPort, httpsPort }) => httpPort !== httpsPort, { path: ["httpsPort"], error: "must differ from door.httpPort" })
    .prefault({}),
  acme: z
    .strictObject({
      directory: z
        .url({ protocol: /^https$/, error: 'must be a URL that starts with "https://"' })
        .default("https://acme-v02.api.letsencrypt.org/directory")
        .meta({
          description: "ACME directory URL; must match on all managers",
          defaultText: "Let's Encrypt's",
        }),
      root: location
        .nullable()
        .default(null)
        .describe("PEM file with the root CA of the ACME server's TLS certificate; null: the system trust store"),
      endings: z
        .array(z.enum(LATER_PRIVATE_ENDINGS, { error: `must be one of ${LATER_PRIVATE_ENDINGS.join(", ")}` }))
        .default([])
        .describe("private domain suffixes, such as corp, that use ACME instead of Weft's CA; must match on all managers"),
      check: z.boolean().default(true).describe("check a domain's DNS and ports before requesting a certificate"),
      uid: z
        .int()
        .min(1)
        .max(2 ** 31 - 1)
        .default(ACME_UID)
        .describe("UID and GID for DNS-01, TLS-ALPN-01 and DNS hooks; nothing else on this host may use them"),
    })
    .prefault({}),
  faults: z
    .strictObject({
      allowed: z.boolean().nullable().default(null).meta({
        description: "allow `weft fault` to affect this host's sandboxes",
        defaultText: "false in a cluster, otherwise true",
      }),
      mib: z.int().min(1).max(1024).default(FAULTS_MIB).describe("MiB of buffer for packets delayed by `weft fault`"),
    })
    .prefault({}),
  portable: z
    .strictObject({
      mtuBytes: z
        .int()
        .min(1280)
        .max(MTU_MAX)
        .default(1500)
        .describe("for `--portable`: the MTU of this machine's link to other hosts, which Node can't read"),
    })
    .prefault({}),
  plugins: z
    .strictObject({
      sockets: z.array(folder).default(["/run/docker/plugins"]).describe("directories with plugin sockets: NAME.sock"),
      specs: z
        .array(folder)
        .default(["/etc/docker/plugins", "/usr/lib/docker/plugins"])
        .describe("directories with plugin spec files: NAME.spec, NAME.json"),
      retryS: z.number().min(0).max(60).default(15).describe("seconds to keep retrying an unreachable plugin"),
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

/** A setting's value for messages. ntfy's topic works as a password. */
export const valueText = (path: string, value: unknown): string | undefined =>
  path.split(".")[0] === "notify" && value ? "(secret)" : JSON.stringify(value);

/** The output of `weft daemon --settings`: all defaults, or the values of `config`, followed by the default where it differs. */
export function describeSettings(config?: Config): string {
  const rows = SETTINGS.map(({ path, doc, default: standard }) => {
    const [value, before] = [valueText(path, config === undefined ? standard : valueAt(config, path))!, JSON.stringify(standard)];
    return [path, value, value === before ? doc : `${doc} (default: ${before})`] as const;
  });
  const widths = [0, 1].map((at) => Math.max(...rows.map((row) => row[at]!.length)));
  return rows.map((row) => `${row[0].padEnd(widths[0]!)}  ${row[1].padEnd(widths[1]!)}  ${row[2]}\n`).join("");
}
