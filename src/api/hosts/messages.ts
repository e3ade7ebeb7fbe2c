// The cluster's protocol as messages, in both directions. Rows are sent as JSON, because their schema is the store's.

import { z } from "zod";
import { invalidArgument, WeftError } from "../../base/errors.ts";
import type {
  Admission,
  Batch,
  DoorRowChange,
  JoinRequest,
  NodeUpdate,
  Publication,
  RowChange,
  TokenRequest,
} from "../../cluster/protocol.ts";
import {
  type EndpointRow,
  type HostLocation,
  hostLocation,
  type InUse,
  type NodeDrain,
  type NodeRow,
  readDrain,
  readEndpoint,
  readInUse,
  readLocation,
  readNetwork,
  readNode,
  readRing,
  readService,
  readToken,
  type ServiceRow,
  type TokenRow,
} from "../../cluster/rows.ts";
import type { CurrentHost, ReachedAt } from "../../cluster/wire.ts";
import { type NetworkClaim, readNetworkClaim } from "../../records/network-claims.ts";
import { address, readPorts } from "../../records/read.ts";
import type { Id, NetworkRecord, PublishedPort } from "../../records/records.ts";
import type { EndpointsResponse } from "../generated/weft/v1/EndpointsResponse.ts";
import type { EnrolRequest } from "../generated/weft/v1/EnrolRequest.ts";
import type { FollowResponse, FollowResponse__Output } from "../generated/weft/v1/FollowResponse.ts";
import type { Part, Part__Output } from "../generated/weft/v1/Part.ts";
import type { PublishRequest, PublishRequest__Output } from "../generated/weft/v1/PublishRequest.ts";
import type { Row } from "../generated/weft/v1/Row.ts";
import type { RowChange as RowChangeMessage, RowChange__Output as RowChangeMessage__Output } from "../generated/weft/v1/RowChange.ts";

type Json = RowChange["value"];

/** Throws INVALID_ARGUMENT, naming `what` and the invalid field. */
function read<T>(what: string, text: string, reader: (value: Json) => T): T {
  try {
    return reader(JSON.parse(text) as Json);
  } catch (error) {
    throw invalidArgument(`cannot read ${what}: ${(error as Error).message}; check that both hosts run the same version of Weft`);
  }
}

// ── batches ──

/** Limits how long either side encodes or decodes at a time. */
const ROWS_PER_MESSAGE = 1000;

/** Followers with the same revision share a batch, and so its messages, which are then encoded only once (services.ts). */
const shared = new WeakMap<Batch, FollowResponse[]>();

export const partMessage = (part: readonly Id[] | null | undefined): Part | null =>
  part === undefined ? null : { all: part === null, networkIds: [...(part ?? [])] };

export const partOf = (message: Part__Output | null): Pick<Batch, "part"> =>
  message ? { part: message.all ? null : message.networkIds } : {};

const rowMessage = ({ key, value }: RowChange): Row => ({ key, value: value === null ? "" : JSON.stringify(value) });

/** Each page is encoded once. Its message needs only rows, because receivers read all other fields from a batch's last message. */
const ofPages = new WeakMap<readonly RowChange[], FollowResponse>();

function messageAt({ store, revision, complete, rows, ring, isSetBack = false, part }: Batch, at: number): FollowResponse {
  const some = rows.slice(at, at + ROWS_PER_MESSAGE);
  return {
    ...{ store, revision, complete, ring: ring === null ? "" : JSON.stringify(ring) },
    rows: some.map(rowMessage),
    more: at + ROWS_PER_MESSAGE < rows.length,
    setBack: isSetBack,
    part: partMessage(part),
  };
}

export async function* batchMessages(batch: Batch): AsyncGenerator<FollowResponse, void, undefined> {
  let first = 0;
  for (const page of batch.pages ?? []) {
    if (!ofPages.has(page)) {
      ofPages.set(page, { rows: page.map(rowMessage), more: true });
      await new Promise(setImmediate);
    }
    yield ofPages.get(page)!;
    first += page.length;
  }
  const messages = shared.getOrInsert(batch, []);
  for (let index = 0; ; index++) {
    messages[index] ??= messageAt(batch, first + index * ROWS_PER_MESSAGE);
    yield messages[index]!;
    if (!messages[index]!.more) return;
    await new Promise(setImmediate); // lets other calls run
  }
}

export async function* batchesOf(messages: AsyncIterable<FollowResponse__Output>): AsyncGenerator<Batch, void, undefined> {
  let rows: RowChange[] = [];
  for await (const message of messages) {
    for (const { key, value } of message.rows) rows.push({ key, value: value === "" ? null : (JSON.parse(value) as Json) });
    if (message.more) continue;
    const { store, revision, complete, setBack: isSetBack } = message;
    const ring = message.ring === "" ? null : read("the key ring", message.ring, readRing);
    yield { store, revision: Number(revision), complete, rows, ring, isSetBack, ...partOf(message.part) };
    rows = [];
  }
}

export function* endpointMessages(rows: readonly EndpointRow[]): Generator<EndpointsResponse> {
  for (let at = 0; at === 0 || at < rows.length; at += ROWS_PER_MESSAGE) {
    const endpoints = rows.slice(at, at + ROWS_PER_MESSAGE).map((row) => JSON.stringify(row));
    yield { endpoints, more: at + ROWS_PER_MESSAGE < rows.length };
  }
}

export const endpointOf = (text: string): EndpointRow => read("an endpoint", text, readEndpoint);

// ── publications ──

export const publicationMessage = ({ endpoints, removed, complete, addresses }: Publication, revision: number): PublishRequest => ({
  endpoints: endpoints.map((endpoint) => JSON.stringify(endpoint)),
  removed: removed.map(({ networkId, id }) => ({ networkId, id })),
  complete,
  addresses: [...addresses],
  revision,
});

export const publicationOf = ({ endpoints, removed, complete, addresses, revision }: PublishRequest__Output): Publication => ({
  // The manager checks each endpoint separately, so a wrong one doesn't hide the others.
  endpoints: endpoints.map((text) => read("an endpoint", text, (value) => value as unknown as EndpointRow)),
  removed,
  complete,
  addresses,
  revision: Number(revision),
});

export const drainOf = (text: string): NodeDrain => read("the state of the drain", text, readDrain);

export const inUseOf = (text: string): InUse => read("what the host uses", text, readInUse);

export const networkClaimOf = (text: string): NetworkClaim => read("the claim on a network", text, readNetworkClaim);

export const networkOf = (text: string): NetworkRecord => read("the network", text, readNetwork);

export const portsOf = (text: string): PublishedPort[] => read("the ports", text, readPorts);

export const serviceRowOf = (text: string): ServiceRow | null => (text === "" ? null : read("the service", text, readService));

// ── what managers do for other managers ──

/** An empty text stands for null. */
const rowText = (value: Json): string => (value === null ? "" : JSON.stringify(value));
const rowIn = (text: string): Json => (text === "" ? null : read("a row", text, (value) => value));

export const rowChangeMessage = ({ key, before, after }: DoorRowChange): RowChangeMessage => ({
  ...{ key, before: rowText(before), after: rowText(after) },
});
export const rowChangeOf = ({ key, before, after }: RowChangeMessage__Output): DoorRowChange => ({
  ...{ key, before: rowIn(before), after: rowIn(after) },
});

const role = z.enum(["manager", "worker"]);

const tokenRequest = z.object({
  role,
  ttlS: z.number().positive().nullable(),
  uses: z.int().min(1).nullable(),
  deploy: z.literal(true).exactOptional(),
});
export const tokenRequestOf = (text: string): TokenRequest => read("the token", text, (value) => tokenRequest.parse(value));

const update = z.object({
  availability: z.enum(["active", "pause", "drain"]).optional(),
  labelsAdd: z.record(z.string(), z.string()).optional(),
  labelsRemove: z.array(z.string()).optional(),
  role: role.optional(),
  deploy: z.boolean().optional(),
});
export const updateOf = (text: string): NodeUpdate => read("the change to the host", text, (value) => update.parse(value) as NodeUpdate);

export const tokenRowOf = (text: string): TokenRow => read("the token", text, readToken);
export const nodeRowOf = (text: string): NodeRow => read("the host", text, readNode);

// ── where hosts are ──

/** An empty text: the host has no public address and no site. */
export const locationIn = (text: string): { readonly location?: HostLocation } =>
  text === "" ? {} : { location: read("the location of the host", text, readLocation) };

const reachedAt = hostLocation.shape.public.unwrap().pick({ address: true, clusterPort: true });
export const reachedAtOf = (text: string): ReachedAt => read("the public address", text, (value) => reachedAt.parse(value));

const currentHost = hostLocation.extend({
  id: z.string(),
  number: z.int(),
  addresses: z.array(address).min(1),
  clusterPort: z.int(),
  isRoaming: z.literal(true).exactOptional(),
  features: z.array(z.string()).exactOptional(),
  version: z.string().exactOptional(),
});
export const currentHostOf = (text: string): CurrentHost | null =>
  text === "" ? null : read("the location of the manager", text, (value) => currentHost.parse(value));

// ── joining ──

const host = z.object({
  name: z.string().min(1).max(255),
  addresses: z.array(z.string()),
  isRoaming: z.literal(true).exactOptional(),
  location: hostLocation.exactOptional(),
  vxlanPort: z.int(),
  clusterPort: z.int(),
  version: z.string(),
  publicKey: z.string(),
  exchangeKey: z.string(),
  networks: z.array(z.object({ name: z.string(), vnis: z.array(z.int()), subnets: z.array(z.string()) })),
  signature: z.string().exactOptional(),
  features: z.array(z.string()).exactOptional(),
});

export const joinMessage = ({ secret, ...description }: JoinRequest): EnrolRequest => ({ secret, host: JSON.stringify(description) });

export const joinRequestOf = (secret: Uint8Array, text: string): JoinRequest => ({
  ...read("the description of the host", text, (value) => host.parse(value)),
  secret,
});

const admission = z.object({
  clusterId: z.string().min(1),
  authorities: z.array(z.string()).min(1),
  node: z.unknown(),
  certificate: z.string(),
  managers: z.array(z.string()),
  managerSecrets: z.object({ authorityKey: z.string() }).nullable(),
});

export function admissionOf(text: string): Admission {
  try {
    const read = admission.parse(JSON.parse(text));
    return { ...read, node: readNode(read.node as Json) };
  } catch (cause) {
    throw new WeftError("INTERNAL", `cannot read the manager's answer: ${(cause as Error).message}`, { cause });
  }
}
