// Reads stored records and validates them against a schema. Damaged records are then set aside (controller/state/set-aside.ts) and never
// reach the engine.
//
// Unknown fields are dropped, except for those of networks and services, which are also rows of a cluster. Missing ones are refused, so
// a new field is optional, or a migration adds it (src/store/migrations).
import { isAbsolute } from "node:path";
import { z } from "zod";
import { type Family, tryParseAddress } from "../net/address.ts";
import { DOMAIN_PROTOCOLS } from "../net/domain.ts";
import { PORT_MAX, PROTOCOLS } from "../net/port-spec.ts";
import { tryParseInterfaceAddress, tryParsePrefix } from "../net/prefix.ts";
import { OPERATORS, type PolicyRecord } from "./policies.ts";
import {
  ENGINES,
  type EndpointRecord,
  type NetworkRecord,
  type PeerRecord,
  type PublishedPort,
  type SandboxRecord,
  type ServiceRecord,
  SLEEP_MODES,
} from "./records.ts";
import { ROLES } from "./roles.ts";

/** The greatest weight of a service's member. The engine has 16 bits for it. */
export const WEIGHT_MAX = 65535;

const id = z.string().regex(/^[0-9a-f]{64}$/, "64 hexadecimal digits");
const absolutePath = z.string().refine(isAbsolute, "an absolute path");
const prefix = z.string().refine((text) => tryParsePrefix(text) !== null, "a prefix");
export const address = z.string().refine((text) => tryParseAddress(text) !== null, "an address");
const interfaceAddress = z.string().refine((text) => tryParseInterfaceAddress(text) !== null, "an address with prefix length");
/** The same for one family. */
export const interfaceAddressOf = (family: Family) =>
  z.string().refine((text) => tryParseInterfaceAddress(text)?.address.family === family, `an IPv${family} address with prefix length`);
export const mac = z.string().regex(/^[0-9a-f]{2}(:[0-9a-f]{2}){5}$/, "a MAC address");
/** An object with names chosen by users. Not z.record, because that drops the name `__proto__`. */
const userNamed = (valid: (text: string) => boolean, what: string) =>
  z.custom<Readonly<Record<string, string>>>(
    (value) =>
      typeof value === "object" &&
      value !== null &&
      !Array.isArray(value) &&
      Object.values(value).every((text) => typeof text === "string" && valid(text)),
    what,
  );
const texts = userNamed(() => true, "an object of texts");
const addresses = userNamed((text) => tryParseAddress(text) !== null, "an object of addresses");

/** Like z.object, but keeps unknown fields: a host that changes one field of a cluster's row writes the whole row. */
export const row = <T extends z.core.$ZodLooseShape>(shape: T): z.ZodObject<T, z.core.$strip> =>
  z.looseObject(shape) as unknown as z.ZodObject<T, z.core.$strip>;

const ipamConfig = z.object({
  subnet: prefix,
  ipRange: prefix.nullable(),
  gateway: address.nullable(),
  auxAddresses: addresses,
  poolId: z.string().optional(),
});

const selector = z.object({
  name: z.string().exactOptional(),
  labels: texts.exactOptional(),
  expressions: z.array(z.object({ key: z.string(), operator: z.enum(OPERATORS), values: z.array(z.string()) })).exactOptional(),
});
const anyPort = z.int().min(0).max(PORT_MAX);
const policyRules = z.array(
  row({
    peers: z.array(
      z.discriminatedUnion("kind", [
        z.object({ kind: z.literal("sandboxes"), selector, networks: selector.exactOptional() }),
        z.object({ kind: z.literal("prefix"), prefix, except: z.array(prefix) }),
      ]),
    ),
    ports: z.array(z.object({ protocol: z.enum(["any", ...PROTOCOLS]), first: anyPort, last: anyPort })),
  }),
);
export const policy = row({
  name: z.string().min(1),
  createdAt: z.string(),
  subject: selector,
  ingress: policyRules.exactOptional(),
  egress: policyRules.exactOptional(),
}) satisfies z.ZodType<PolicyRecord>;

export const readPolicies = (value: unknown): PolicyRecord[] => readBy(z.array(policy), value);

const network = row({
  id,
  name: z.string().min(1),
  createdAt: z.string(),
  role: z.enum(ROLES),
  driver: z.string(),
  scope: z.enum(["local", "global"]),
  cluster: z.boolean(),
  enableIpv4: z.boolean(),
  enableIpv6: z.boolean(),
  internal: z.boolean(),
  attachable: z.boolean(),
  ingress: z.boolean(),
  isAutomatic: z.boolean().exactOptional(),
  isIdle: z.literal(true).exactOptional(),
  configOnly: z.boolean(),
  configFrom: z.string().nullable(),
  ipamDriver: z.string(),
  ipamOptions: texts,
  ipam: z.array(ipamConfig),
  options: texts,
  labels: texts,
  driverState: z.record(z.string(), z.unknown()),
  policies: z.array(policy).exactOptional(),
  host: z.object({ id, mac, ipv4: interfaceAddress.nullable(), ipv6: interfaceAddress.nullable(), isGateway: z.boolean() }).exactOptional(),
  exposed: z.array(prefix).exactOptional(),
  composeName: z.string().exactOptional(),
  project: z.string().exactOptional(),
  lease: id.exactOptional(),
}) satisfies z.ZodType<NetworkRecord>;

const endpoint = z.object({
  id,
  networkId: id,
  sandboxId: id.nullable(),
  name: z.string(),
  mac: mac.nullable(),
  ipv4: interfaceAddress.nullable(),
  ipv6: interfaceAddress.nullable(),
  requested: z.object({ ipv4: address.nullable(), ipv6: address.nullable(), linkLocal: z.array(address) }),
  aliases: z.array(z.string()),
  links: z.array(z.object({ target: z.string(), alias: z.string() })),
  interfaceName: z.string().nullable(),
  gwPriority: z.number().int(),
  driverOptions: texts,
  driverState: z.record(z.string(), z.unknown()),
  service: z.object({ id, entrance: z.boolean() }).nullable(),
  guest: z.object({ hostName: z.string(), isMoved: z.boolean(), rank: z.int().min(0).exactOptional() }).exactOptional(),
  addedAlias: z.string().exactOptional(),
  cniNetwork: z.string().exactOptional(),
  dhcp: z
    .object({
      ...{ server: address, serverMac: mac, router: address.nullable(), renewMs: z.number(), rebindMs: z.number(), endMs: z.number() },
      dnsServers: z.array(address).exactOptional(),
      search: z.array(z.string()).exactOptional(),
      mtuBytes: z.int().positive().exactOptional(),
    })
    .exactOptional(),
  card: z
    .object({
      path: absolutePath,
      tap: z.string().exactOptional(),
      hasOffloads: z.literal(true).exactOptional(),
      ownerUid: z.int().min(0),
      mtuBytes: z.int().positive(),
    })
    .exactOptional(),
}) satisfies z.ZodType<EndpointRecord>;

const port = z.number().int().min(1).max(PORT_MAX);
const protocol = z.enum(PROTOCOLS);
/** Checked without a schema, because a sandbox may have thousands, and each of its changes reads them all. */
const publishedPorts = z.custom<PublishedPort[]>(
  (value) => Array.isArray(value) && value.every(isPublishedPort),
  "a list of published ports",
);

function isPublishedPort(value: unknown): boolean {
  const { protocol, hostAddress, hostPort, port, count } = (value ?? {}) as Partial<PublishedPort>;
  const isPort = (number: unknown, first: number): boolean =>
    Number.isInteger(number) && Number(number) >= first && Number(number) <= PORT_MAX;
  const isAddress = hostAddress === null || (typeof hostAddress === "string" && tryParseAddress(hostAddress) !== null);
  return PROTOCOLS.includes(protocol!) && isAddress && isPort(hostPort, 0) && isPort(port, 1) && isPort(count, 1);
}
export const readPorts = (value: unknown): PublishedPort[] => readBy(publishedPorts, value);
const exposedPorts = z.object({ protocol, ports: z.object({ first: port, last: port }) });

export const processId = z.object({ pid: z.number().int().min(1), start: z.number().int().min(0) });

const stack = z.discriminatedUnion("kind", [
  z.object({ kind: z.enum(["own", "given", "host"]) }),
  z.object({ kind: z.literal("shared"), with: id }),
]);

const sandbox = z.object({
  id,
  name: z.string().min(1),
  createdAt: z.string(),
  hostname: z.string(),
  namespacePath: absolutePath,
  stack,
  labels: texts,
  removeOnExit: z.boolean(),
  lease: id.exactOptional(),
  dns: z.object({ servers: z.array(address), search: z.array(z.string()), options: z.array(z.string()) }),
  ports: publishedPorts,
  exposed: z.array(exposedPorts),
  program: z
    .object({ argv: z.array(z.string()), startedAt: z.string(), process: processId.nullable(), supervisor: processId.nullable() })
    .nullable(),
  extraHosts: z.array(z.object({ name: z.string(), address: z.string() })),
  sysctls: texts,
  domainname: z.string(),
  environment: z.array(z.string()),
  service: z.object({ id, weight: z.number().int().min(0).max(WEIGHT_MAX), draining: z.boolean() }).nullable(),
  engine: z.enum(ENGINES).exactOptional(),
  doubtful: z.object({ labels: texts, names: z.array(z.string()) }).exactOptional(),
  containerCreatedAt: z.string().exactOptional(),
  composeOutline: z
    .object({ neighbours: z.array(z.string()), aliases: z.array(z.string()), services: z.array(z.string()).exactOptional() })
    .exactOptional(),
  formerServices: z.array(z.object({ name: z.string(), hasItsData: z.boolean() })).exactOptional(),
  isUnnamed: z.literal(true).exactOptional(),
  awaitsLabels: z.literal(true).exactOptional(),
  isProvisional: z.literal(true).exactOptional(),
  container: z.object({ id: z.string(), inode: z.number().int(), boot: z.string() }).exactOptional(),
  egress: z.array(z.string()).exactOptional(),
  ingress: z.array(z.string()).exactOptional(),
  audit: z.object({ egress: z.array(z.string()).exactOptional(), ingress: z.array(z.string()).exactOptional() }).exactOptional(),
  machine: z
    .object({
      folder: absolutePath,
      ownerUid: z.int().min(0),
      mtuBytes: z.int().positive(),
      hasTaps: z.literal(true).exactOptional(),
    })
    .exactOptional(),
  asleep: row({
    way: z.enum(SLEEP_MODES),
    since: z.string(),
    ports: z.array(z.string()),
    wokenBy: z.string().exactOptional(),
    container: z.object({ engine: z.enum(ENGINES), id: z.string(), name: z.string() }).exactOptional(),
    lent: publishedPorts.exactOptional(),
    isGuarded: z.boolean().exactOptional(),
  }).exactOptional(),
  foreign: z
    .array(
      z.object({
        ...{ name: z.string(), driver: z.string(), isInternal: z.boolean(), mac: z.string() },
        ...{
          addresses: z.array(interfaceAddress),
          defaultRoutes: z.array(z.literal([4, 6])),
          hostEnd: z.string().exactOptional(),
          interfaceName: z.string().exactOptional(),
        },
      }),
    )
    .exactOptional(),
  foreignPorts: publishedPorts.exactOptional(),
  stubAddress: address.exactOptional(),
  leavesLikeDocker: z.literal(true).exactOptional(),
}) satisfies z.ZodType<SandboxRecord>;

const peer = z.object({
  address,
  port: z.number().int().min(1).max(65535),
  networkId: id.nullable(),
  createdAt: z.string(),
}) satisfies z.ZodType<PeerRecord>;

const positive = z.number().int().min(1);
const forwardAuth = row({ service: z.string(), port: port.nullable(), path: z.string() });
export const domainFields = {
  ...{ name: z.string().min(1), path: z.string(), port: port.nullable() },
  ...{ protocol: z.enum(DOMAIN_PROTOCOLS), redirect: z.string().nullable() },
  ...{ strip: z.string().exactOptional(), to: z.string().exactOptional(), isPublic: z.literal(true).exactOptional() },
  ...{ from: z.array(z.string()).readonly().exactOptional(), passwords: texts.exactOptional(), auth: z.string().exactOptional() },
  passesToken: z.literal(true).exactOptional(),
  passesPreflights: z.literal(true).exactOptional(),
  isPlain: z.literal(true).exactOptional(),
};
const service = row({
  id,
  name: z.string().min(1),
  createdAt: z.string(),
  cluster: z.boolean(),
  labels: texts,
  mode: z.enum(["vip", "dnsrr"]),
  affinity: z.boolean(),
  prefersNear: z.boolean(),
  aliases: z.array(z.string()),
  health: z
    .object({
      protocol: z.enum(["tcp", "http"]),
      port,
      path: z.string(),
      intervalMs: positive,
      timeoutMs: positive,
      failures: positive,
      successes: positive,
    })
    .nullable(),
  drainMs: z.number().int().min(0),
  sleep: row({ afterMs: positive, way: z.enum(SLEEP_MODES), wakeTimeoutMs: positive, wakeBy: z.array(prefix) }).exactOptional(),
  ports: publishedPorts,
  domains: z.array(row({ ...domainFields, login: forwardAuth.exactOptional() })).exactOptional(),
  passwords: texts.exactOptional(),
  auth: forwardAuth.exactOptional(),
  inheritsAccess: z.literal(true).exactOptional(),
  project: z.string().exactOptional(),
  composeName: z.string().exactOptional(),
  givenDomains: z.record(z.string(), z.array(z.string())).exactOptional(),
  formerDomains: z.array(z.string()).exactOptional(),
  rivals: z.array(z.string()).exactOptional(),
  awaitedNetworks: z.array(z.object({ name: z.string(), ipv4: address.nullable(), ipv6: address.nullable() })).exactOptional(),
}) satisfies z.ZodType<ServiceRecord>;

const SCHEMAS = { network, endpoint, sandbox, peer, service } as const;
export type RecordKind = keyof typeof SCHEMAS;
type RecordOf<K extends RecordKind> = z.infer<(typeof SCHEMAS)[K]>;

/** Parsed records by their stored values. Each commit's values are read twice: for the leases and for the state. */
const parsed = new WeakMap<object, unknown>();

/** Throws an error that names the invalid field. */
export function readRecord<K extends RecordKind>(kind: K, value: unknown): RecordOf<K> {
  const key = typeof value === "object" && value !== null ? value : {};
  const record = parsed.getOrInsertComputed(key, () => readBy(SCHEMAS[kind] as unknown as z.ZodType<RecordOf<K>>, value));
  return record as RecordOf<K>;
}

/** Marks a network as valid, so that `readRecord` skips it. All of its fields must come from parsed records. */
export const noteParsed = (network: NetworkRecord): void => void parsed.set(network, network);

/** Parses a record before it is needed, so that `readRecord` returns it immediately. Errors are left to `readRecord`. */
export function parseRecordAhead(kind: RecordKind, value: object): void {
  const result = (SCHEMAS[kind] as z.ZodType).safeParse(value);
  if (result.success) parsed.set(value, result.data);
}

/** Reads a value with a schema. Throws an error that names the invalid field. */
export function readBy<T>(schema: z.ZodType<T>, value: unknown): T {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  throw new Error([issue?.path.join("."), issue?.message ?? "invalid"].filter(Boolean).join(": "));
}
