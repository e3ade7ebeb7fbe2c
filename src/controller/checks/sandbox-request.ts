// Checks a complete request for a sandbox before anything changes. So a refused request leaves no network, address or port behind.

import { hostname as hostName } from "node:os";
import { isAbsolute, join } from "node:path";
import { addressInUse, forbidden, invalidArgument, notFound } from "../../base/errors.ts";
import { bootId } from "../../base/lifetime.ts";
import { OWN_NAMESPACE } from "../../base/paths.ts";
import { shortId } from "../../base/text.ts";
import { requestedWords } from "../../policy/words.ts";
import { refuseListLabels } from "../../records/idle-labels.ts";
import type { Id, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { checkSettings } from "../../records/settings.ts";
import { refuseEgressNetwork } from "../plan/gwbridge.ts";
import type { ViewContext } from "../state/context.ts";
import { checkHostname, checkName } from "../state/names.ts";
import type { CreateSandboxRequest } from "../types.ts";
import { checkWeight, networksOf, refuseDoorService, refuseOtherNetworks } from "../views/membership.ts";
import { findShownSandbox, namespaceFolder, stackOwner } from "../views/sandboxes.ts";
import { findService } from "../views/services.ts";
import { checkEndpoint } from "./endpoint-request.ts";
import { machineHostname, requestedMachine } from "./machine-request.ts";
import { checkNetworks, checkSharedStack, type PlannedEndpoint, planEndpoint, sharedStackReference } from "./modes.ts";
import { checkEnvironment, dnsSettings, stackSettings } from "./sandbox-settings.ts";

export interface CheckedSandbox {
  /** The new record, without published ports. */
  readonly draft: SandboxRecord;
  /** The sandbox whose stack the new one shares. */
  readonly owner: SandboxRecord | null;
  /** The inode of the namespace that the user supplied. */
  readonly givenInode: number | null;
  /** Null: the request names no network, so the sandbox joins the default one. */
  readonly planned: readonly PlannedEndpoint[] | null;
  readonly publishesPorts: boolean;
}

export function checkSandbox(context: ViewContext, request: CreateSandboxRequest, id: Id): CheckedSandbox {
  const name = request.name || `sandbox-${shortId(id)}`;
  checkName(name, "sandbox name");
  // Nobody would see the error about a container's labels, so they only cause a warning.
  if (request.container === undefined) {
    checkSettings(request.labels ?? {});
    refuseListLabels("sandbox", request.labels ?? {});
  }
  if (request.hostname) checkHostname(request.hostname);
  const owner = findStackOwner(context, request);
  const service = requestedService(context, request, owner);
  const networks = request.networks ?? (service === null ? undefined : networksOf(context, service).map(({ id }) => ({ network: id })));
  const planned = owner === null ? (networks?.map((one) => planEndpoint(context, one)) ?? null) : [];
  if (service !== null) refuseOtherNetworks(context, service, name, planned ?? []);
  checkNetworks(request, planned ?? []);
  for (const { network } of planned ?? []) refuseEgressNetwork(network);
  const isOnHost = planned?.some(({ driver }) => driver.stack === "host") ?? false;
  const givenInode = request.namespacePath ? checkNamespace(context, request.namespacePath) : null;
  const hasPorts = publishesPorts(request, owner !== null) && !isOnHost;
  const ownPath = join(namespaceFolder(context), shortId(id));
  const machine = requestedMachine(context, request, { id, name });
  if (machine !== undefined && (owner !== null || planned?.some(({ driver }) => driver.stack !== "interfaces"))) {
    throw invalidArgument("a virtual machine needs a network with interfaces: don't use host, none or another sandbox's network");
  }
  const draft: SandboxRecord = {
    id,
    name,
    createdAt: context.clock.nowIso(),
    hostname:
      request.hostname || (owner?.hostname ?? (isOnHost ? hostName() : machine === undefined ? shortId(id) : machineHostname(name, id))),
    namespacePath: request.namespacePath || (owner?.namespacePath ?? (isOnHost ? OWN_NAMESPACE : ownPath)),
    stack: owner !== null ? { kind: "shared", with: owner.id } : { kind: isOnHost ? "host" : givenInode === null ? "own" : "given" },
    labels: { ...request.labels },
    removeOnExit: request.removeOnExit ?? false,
    ...(request.lease && { lease: request.lease }),
    dns: dnsSettings(request),
    ports: [],
    exposed: [...(request.expose ?? [])],
    ...stackSettings(request, owner !== null ? "another's" : isOnHost ? "host's" : "own"),
    environment: checkEnvironment(request.environment),
    program: request.program === undefined ? null : { ...request.program, startedAt: context.clock.nowIso(), process: null },
    service: service === null ? null : { id: service.id, weight: checkWeight(request.serviceWeight), draining: false },
    ...(machine && { machine }),
    ...limitsOf(request, owner !== null, isOnHost, givenInode !== null),
    ...(request.container && {
      engine: request.container.engine,
      container: { id: request.container.id, inode: givenInode!, boot: bootId() },
      ...(request.container.isUnnamed && { isUnnamed: true }),
      ...(request.container.awaitsLabels && { awaitsLabels: true }),
    }),
  };
  if (service !== null) refuseDoorService(service, draft);
  for (const one of planned ?? []) checkEndpoint(context, one);
  return { draft, owner, givenInode, planned, publishesPorts: hasPorts };
}

/** Limits only work on interfaces that Weft creates, so a sandbox with other interfaces can't have any. */
export function limitsOf(
  given: Pick<SandboxRecord, "egress" | "ingress">,
  sharesStack: boolean,
  isOnHost: boolean,
  isGiven: boolean,
): Pick<SandboxRecord, "egress" | "ingress"> {
  const egress = given.egress && requestedWords("egress", given.egress);
  const ingress = given.ingress && requestedWords("ingress", given.ingress);
  const option = egress !== undefined ? "egress" : ingress !== undefined ? "ingress" : null;
  if (option === null) return {};
  if (sharesStack)
    throw invalidArgument(`conflicting options: ${option} and the container type network mode: set it on the sandbox that owns the stack`);
  if (isOnHost)
    throw invalidArgument(`conflicting options: ${option} and the host's network: use another network, where Weft sees the packets`);
  if (isGiven)
    throw invalidArgument(`conflicting options: ${option} and an existing namespace, which may have other interfaces: let Weft create one`);
  return { ...(egress && { egress }), ...(ingress && { ingress }) };
}

function requestedService(context: ViewContext, request: CreateSandboxRequest, owner: SandboxRecord | null): ServiceRecord | null {
  if (!request.service) {
    if (request.serviceWeight !== undefined) throw invalidArgument("only members of a service have a weight: specify the service");
    return null;
  }
  if (owner !== null) throw invalidArgument("conflicting options: service and the container type network mode");
  return findService(context, request.service);
}

/** The sandbox whose stack is requested. If that sandbox shares a stack itself, the owner of that stack. Null: none is requested. */
function findStackOwner(context: Pick<ViewContext, "state" | "pending">, request: CreateSandboxRequest): SandboxRecord | null {
  for (const attach of request.networks ?? []) {
    const reference = sharedStackReference(attach.network);
    if (reference === null) continue;
    checkSharedStack(request, attach);
    return stackOwner(context, findShownSandbox(context, reference));
  }
  return null;
}

/** Checks again that the owner of a shared stack exists, while holding its lock. */
export function checkOwner({ state, namespaces }: Pick<ViewContext, "state" | "namespaces">, owner: SandboxRecord): void {
  if (!state.sandboxes.has(owner.id)) throw notFound(`sandbox ${owner.name} not found`);
  if (namespaces.inode(owner.namespacePath) === null) {
    throw forbidden(`cannot join network of a non running container: ${owner.name}, its namespace ${owner.namespacePath} is gone`);
  }
}

/** Checks a namespace that the user supplied, and returns its inode. */
function checkNamespace({ namespaces }: Pick<ViewContext, "namespaces">, path: string): number {
  if (!isAbsolute(path))
    throw invalidArgument(
      `invalid namespace path ${JSON.stringify(path)}: use an absolute path, because the daemon has another working directory`,
    );
  const inode = namespaces.inode(path);
  if (inode === null) {
    throw invalidArgument(
      `${path} is not a network namespace: use the path of one (/run/netns/NAME, /proc/PID/ns/net), or leave it out to have one created`,
    );
  }
  if (inode === namespaces.inode(OWN_NAMESPACE)) {
    throw invalidArgument(`${path} is the daemon's own network namespace, and connecting it would change the host's routes: use another`);
  }
  return inode;
}

/** Throws if another sandbox uses the namespace. */
export function refuseUsedNamespace({ state, namespaces }: Pick<ViewContext, "state" | "namespaces">, path: string, inode: number): void {
  for (const other of state.sandboxes.values()) {
    if (namespaces.inode(other.namespacePath) === inode) {
      throw addressInUse(`namespace ${path} already belongs to sandbox ${other.name}: connect that sandbox to more networks instead`);
    }
  }
}

export type PublishRequest = Pick<CreateSandboxRequest, "publish" | "publishAll" | "expose">;

/** Reports whether the request publishes ports. Throws if it does and the sandbox shares another sandbox's stack. */
export function publishesPorts(request: PublishRequest, sharesStack: boolean): boolean {
  const namesPorts = (request.publish ?? []).length > 0;
  if (sharesStack && (namesPorts || request.publishAll)) {
    throw invalidArgument("conflicting options: port publishing and the container type network mode");
  }
  return namesPorts || (request.publishAll === true && (request.expose ?? []).length > 0);
}
