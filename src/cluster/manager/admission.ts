// Admits a host: checks its token, then whether it fits the other hosts, and writes nothing before that. A host whose attempt failed
// halfway gets the same place when it asks again.

import { isDeepStrictEqual } from "node:util";
import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import type { Clock } from "../../base/clock.ts";
import { addressInUse, alreadyExists, forbidden, invalidArgument, WeftError } from "../../base/errors.ts";
import { canonicalAddress } from "../../net/address.ts";
import type { Json } from "../../store/store.ts";
import { isSigned } from "../../trust/authority.ts";
import { withDeploy } from "../deploy.ts";
import { managerAddresses } from "../node-places.ts";
import { refusePortableManager } from "../portable-hosts.ts";
import { type Admission, type JoinRequest, type ManagerSecrets, signedPart } from "../protocol.ts";
import { type Versioned, versionRefusal } from "../protocol-number.ts";
import { newHexId, type RandomBytes } from "../random-id.ts";
import type { Replica } from "../replica.ts";
import {
  CLUSTER_KEY,
  JOINING_PREFIX,
  type JoiningRow,
  joiningGuard,
  NEEDS_KEY,
  NETWORKS_GUARD,
  type NodeId,
  type NodeRole,
  type NodeRow,
  nodeKey,
  readNode,
  type TokenRow,
  tokenKey,
} from "../rows.ts";
import { asksToBeShortLived } from "../short-lived.ts";
import { acceptableLocation, FEATURES_MAX, isHostName, isWord, refuseHostName, shortened } from "../texts.ts";
import { holdersOf, othersAt, ownAddresses, without } from "./holders.ts";
import type { Ledger } from "./ledger.ts";
import { conflictsWith } from "./networks.ts";
import { refusePublicPlain } from "./public-plain.ts";
import type { Tokens } from "./tokens.ts";

/** The longest part of a host's name that leaves room for a number. */
const NAME_BASE_MAX = 58;
/** PEM, of an elliptic curve. */
const KEY_MAX = 1000;

export interface Issued {
  /** PEM */
  readonly certificate: string;
  readonly fingerprint: string;
}
export type Issue = (publicKey: string, node: NodeId, role: NodeRole) => Promise<Issued>;

export interface AdmissionOptions {
  readonly clock: Clock;
  readonly randomBytes: RandomBytes;
  readonly issue: Issue;
  readonly managerSecrets: () => ManagerSecrets;
  /** Reports whether a host of the cluster is certainly down. Absent: this manager can't find out. */
  readonly isAway?: (host: NodeRow) => Promise<boolean>;
}

/** A host's description of itself when it joins or creates a cluster. */
export type NewHost = Omit<JoinRequest, "secret" | "networks" | "signature">;

/** All hosts must be able to connect to managers. `then`: what follows once the ports are open. */
export const refuseRoaming = (name: string, port: number, then: string): WeftError =>
  forbidden(
    `host ${name} can't be a manager, because other hosts can't connect to it through its NAT or firewall, or it joins with --roaming: allow or forward TCP and UDP port ${port} and UDP port ${ESP_UDP_PORT} to it, and ${then}`,
  );

export const refuseToken = (reason: string): WeftError => new WeftError("PERMISSION_DENIED", `this host can't join: ${reason}`);

/** `manager`: the host that admits. */
export async function admit(
  ledger: Ledger,
  tokens: Tokens,
  options: AdmissionOptions,
  manager: Versioned,
  request: JoinRequest,
): Promise<Admission> {
  const { replica } = ledger;
  const away = await awayHolders(replica, request, options);
  const place = () => {
    const token = tokens.valid(request.secret, (used) => earlierAttempt(ledger, request, used)?.isRepeated === true, refuseToken);
    const refusal = versionRefusal({ ...request, who: `host ${shortened(request.name)}` }, manager, replica.protocol);
    if (refusal !== null) throw refusal;
    const { before, isRepeated } = earlierAttempt(ledger, request, token) ?? { before: undefined, isRepeated: false };
    if (request.isRoaming && request.location?.public === undefined && token.role === "manager")
      throw refuseRoaming(request.name, request.clusterPort, "join again. Or let it join as a worker");
    checkFits(replica, request, before, away);
    refusePublicPlain(replica, { ...request, ...acceptableLocation(request.location), addresses: ownAddresses(request.addresses) }, before);
    refusePortableManager({ ...request, role: token.role }, replica.nodes.values());
    return { before, token, isRepeated };
  };
  const first = place();
  const id = first.before?.id ?? newHexId(options.randomBytes);
  const { role } = first.token;
  const issued = await options.issue(request.publicKey, id, role);
  const node = await ledger.change(() => {
    // Everything is checked again, because other hosts may have joined in the meantime.
    const { before, token, isRepeated } = place();
    const cluster = replica.cluster!;
    const named = { ...request, name: before?.name ?? freeName(replica, request.name) };
    const plain = rowOf(named, {
      id,
      role,
      number: before?.number ?? cluster.nextNumber,
      fingerprints: [...(isRepeated ? before!.fingerprints : []), issued.fingerprint],
      joinedAt: before?.joinedAt ?? options.clock.nowIso(),
    });
    // Asking again mustn't undo what an administrator has changed since. Nor may it make the host removable, because others can ask too.
    const { isShortLived, ...lasting } = plain;
    const row: NodeRow = {
      ...lasting,
      ...((isRepeated ? before!.isShortLived : isShortLived) && { isShortLived: true }),
      labels: isRepeated ? before!.labels : withDeploy({}, token.deploy === true),
    };
    // It gets the addresses of hosts that are down in the same way as members: as soon as it answers there with its certificate.
    const others = othersAt(replica, row.addresses, id);
    const taken = request.isRoaming ? [] : row.addresses.filter((address) => holdersOf(others, address, request).length > 0);
    const puts: [string, Json][] = [[nodeKey(id), taken.reduce(without, row)]];
    if (before === undefined) puts.push([CLUSTER_KEY, { ...cluster, nextNumber: cluster.nextNumber + 1 } as unknown as Json]);
    if (!isRepeated) puts.push([joiningGuard(id), { token: token.id } satisfies JoiningRow], ...used(token));
    const checks = [nodeKey(id), CLUSTER_KEY, tokenKey(token.id), NETWORKS_GUARD, NEEDS_KEY];
    return { checks, puts, deletes: [], result: row };
  });
  return {
    clusterId: replica.cluster!.id,
    authorities: replica.cluster!.authorities,
    node,
    certificate: issued.certificate,
    managers: managerAddresses(replica, node),
    managerSecrets: role === "manager" ? options.managerSecrets() : null,
  };
}

interface Attempt {
  readonly before: NodeRow;
  /** Whether this is a retry whose answer was lost. It doesn't use up the token again. */
  readonly isRepeated: boolean;
}

/**
 * The row that this host got in an earlier attempt. Once the host follows a manager, the row is its own for good. Nobody else can get it by
 * joining, although the host's name and public key are public.
 */
function earlierAttempt(ledger: Ledger, request: JoinRequest, { id, role }: TokenRow): Attempt | null {
  const before = ledger.replica.nodesWith("publicKey", request.publicKey)[0] ?? ledger.replica.nodeByName(request.name);
  if (before === undefined || before.role !== role || !ledger.has(joiningGuard(before.id))) return null;
  const isSamePlace = isDeepStrictEqual(
    before.addresses,
    request.addresses.map((address) => canonicalAddress(address)),
  );
  // The host may have made a new key for this attempt.
  if (before.publicKey !== request.publicKey) return isSamePlace ? { before, isRepeated: false } : null;
  const joining = ledger.valueOf(joiningGuard(before.id)) as unknown as JoiningRow | null;
  if (joining?.token !== id) return null;
  // Without a signature, the answer must be useless to others and change nothing.
  const isHarmless = role === "worker" && isSamePlace && before.exchangeKey === request.exchangeKey;
  return isHarmless || isSigned(signedPart(request), before.publicKey, request.signature ?? "") ? { before, isRepeated: true } : null;
}

/** Reports whether a host that joined with the token hasn't followed a manager yet, and so may ask again. */
export const isJoining = (ledger: Ledger, { id }: TokenRow): boolean =>
  ledger.withPrefix(JOINING_PREFIX).some(([, value]) => (value as unknown as JoiningRow | null)?.token === id);

const used = (token: TokenRow): [string, TokenRow][] =>
  token.usesLeft === null ? [] : [[tokenKey(token.id), { ...token, usesLeft: token.usesLeft - 1 }]];

/** Completes the row of a new host. Throws INVALID_ARGUMENT if the host's description can't be stored. */
export function rowOf(host: NewHost, place: Pick<NodeRow, "id" | "role" | "number" | "fingerprints" | "joinedAt">): NodeRow {
  const { name, vxlanPort, clusterPort, version, publicKey, exchangeKey, features = [] } = host;
  if (!isHostName(name)) throw refuseHostName(name);
  const wrong = [version, ...features].find((text) => !isWord(text));
  if (wrong !== undefined || publicKey.length > KEY_MAX || exchangeKey.length > KEY_MAX || features.length > FEATURES_MAX) {
    throw invalidArgument(`host ${name} can't be stored: its version, keys or features aren't those of a Weft daemon`);
  }
  const addresses = ownAddresses(host.addresses);
  const row = {
    ...{ ...place, availability: "active", labels: {}, addresses, name, vxlanPort, clusterPort, version, publicKey, exchangeKey },
    ...(host.isRoaming ? { isRoaming: true } : {}),
    ...(asksToBeShortLived(features) ? { isShortLived: true } : {}),
    ...acceptableLocation(host.location),
    ...(features.length === 0 ? {} : { features: [...features] }),
  };
  try {
    return readNode(row);
  } catch (error) {
    throw invalidArgument(`host ${name} can't be stored: ${(error as Error).message}`);
  }
}

/**
 * The workers with this host's name or addresses that are down. Clouds give both to the next machine within minutes, before anyone has
 * removed the old host. A manager is never replaced like this, because it may have the cluster's rows.
 */
async function awayHolders(replica: Replica, request: JoinRequest, { isAway }: AdmissionOptions): Promise<ReadonlySet<NodeId>> {
  const addresses = request.isRoaming ? [] : ownAddresses(request.addresses);
  const holders = new Set([
    ...replica.nodesWith("name", request.name),
    ...addresses.flatMap((address) => holdersOf(othersAt(replica, [address]), address, request)),
  ]);
  const workers = [...holders].filter(({ role }) => role === "worker");
  const found = await Promise.all(workers.map(async (node) => ((await isAway?.(node)) === true ? [node.id] : [])));
  return new Set(found.flat());
}

/** The name itself, or "web-2" if another host has it. */
function freeName(replica: Replica, wanted: string): string {
  for (let number = 1; ; number++) {
    const name = number === 1 ? wanted : `${wanted.slice(0, NAME_BASE_MAX)}-${number}`;
    if (replica.nodeByName(name) === undefined) return name;
  }
}

/** `before` is the host itself, if it asks again. `away`: hosts that don't block this one. */
function checkFits(replica: Replica, request: JoinRequest, before: NodeRow | undefined, away: ReadonlySet<NodeId>): void {
  const counts = ({ id }: NodeRow): boolean => id !== before?.id && !away.has(id);
  // Parallel jobs often have the same name, and get numbers.
  const isFellowJob = ({ isShortLived }: NodeRow): boolean => isShortLived === true && asksToBeShortLived(request.features);
  if (replica.nodesWith("name", request.name).some((node) => counts(node) && !isFellowJob(node))) {
    throw alreadyExists(
      `the cluster already has a host named ${request.name}. If you reinstalled this host, or the other one is gone for good, run \`weft node rm --force ${request.name}\` on a manager. Otherwise rename this host with \`hostnamectl\` or the setting nodeName, and restart its daemon`,
    );
  }
  // A roaming host's address is private, and other hosts may have the same address in their own networks.
  for (const address of request.isRoaming ? [] : ownAddresses(request.addresses)) {
    const [holder] = holdersOf(othersAt(replica, [address]).filter(counts), address, request);
    if (holder === undefined) continue;
    const { name } = holder;
    throw addressInUse(
      `${address} is the address of host ${name}: choose another with --advertise-address. If that host is gone for good, run \`weft node rm --force ${name}\` on a manager`,
    );
  }
  const conflicts = request.networks.flatMap((network) => conflictsWith(replica.networks.values(), network));
  if (conflicts.length === 0) return;
  throw forbidden(
    `this host's networks conflict with the cluster's: ${conflicts.map(({ message }) => message).join("; ")}. Remove them from this host first`,
  );
}
