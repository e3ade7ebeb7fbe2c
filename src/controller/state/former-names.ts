// Stores the names that this host's sandboxes and services lose (src/records/former-names.ts).
import { readEgress } from "../../policy/words.ts";
import { lostNameKeys, type NameChanges, type NameHolder, nameIn } from "../../records/former-names.ts";
import { composeNamesOf } from "../../records/projects.ts";
import { readRecord } from "../../records/read.ts";
import type { EndpointRecord, Id, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { isEgress, policyOf } from "../../records/roles.ts";
import {
  ENDPOINT_PREFIX,
  endpointKey,
  NETWORK_PREFIX,
  networkKey,
  SANDBOX_PREFIX,
  SERVICE_PREFIX,
  sandboxKey,
  serviceKey,
} from "../../store/keys.ts";
import type { Put, Transaction } from "../../store/store.ts";
import type { StoredRecords } from "./state.ts";

/** The names that an endpoint gives to its sandbox or service. */
function holdersOf(
  endpoint: EndpointRecord | undefined,
  sandbox: SandboxRecord | undefined,
  service: ServiceRecord | undefined,
): NameHolder[] {
  if (endpoint === undefined) return [];
  const { networkId, name, aliases } = endpoint;
  // Every host has the cluster's services, and `weft project rm` would have to run on all of them.
  const project = service?.cluster ? undefined : service?.project;
  if (service !== undefined) return [{ networkId, project, names: [service.name, ...service.aliases] }];
  if (sandbox === undefined || sandbox.isUnnamed) return [];
  return [{ networkId, project: composeNamesOf(sandbox)?.project, names: [name, ...aliases, sandbox.hostname] }];
}

/** The same for a stored endpoint. None if its network has no DNS, or is `host` or `none`, where names lead nowhere. */
export function storedHolders(state: StoredRecords, endpoint: EndpointRecord): NameHolder[] {
  const network = state.networks.get(endpoint.networkId);
  if (network === undefined || isEgress(network)) return [];
  const { resolvesNames, isPredefined } = policyOf(network);
  if (!resolvesNames || isPredefined) return [];
  return holdersOf(endpoint, state.sandboxes.get(endpoint.sandboxId ?? ""), state.services.get(endpoint.service?.id ?? ""));
}

/** The stored endpoints whose names may change with this key. */
function endpointsAt(state: StoredRecords, key: string): EndpointRecord[] {
  const id = key.slice(key.indexOf("/") + 1);
  if (key.startsWith(SANDBOX_PREFIX)) return state.endpointsOfSandbox(id);
  if (key.startsWith(SERVICE_PREFIX)) return state.endpointsOfService(id);
  const endpoint = key.startsWith(ENDPOINT_PREFIX) ? state.endpoints.get(id) : undefined;
  return endpoint === undefined ? [] : [endpoint];
}

/** The keys of the names that a commit takes away. */
export function namesLostBy(state: StoredRecords, puts: readonly Put[], deletes: readonly string[]): string[] {
  const written = new Map(puts.map(({ key, value }) => [key, value]));
  const deleted = new Set(deletes);
  const after = <T>(key: string, before: T | undefined, read: (value: unknown) => T): T | undefined => {
    if (deleted.has(key)) return undefined;
    return written.has(key) ? read(written.get(key)) : before;
  };
  const endpoints = new Set([...written.keys(), ...deleted].flatMap((key) => endpointsAt(state, key)));
  return [...endpoints].flatMap((endpoint) => {
    const sandboxId = endpoint.sandboxId ?? "";
    const serviceId = endpoint.service?.id ?? "";
    const remaining = holdersOf(
      after(endpointKey(endpoint.id), endpoint, (value) => readRecord("endpoint", value)),
      after(sandboxKey(sandboxId), state.sandboxes.get(sandboxId), (value) => readRecord("sandbox", value)),
      after(serviceKey(serviceId), state.services.get(serviceId), (value) => readRecord("service", value)),
    );
    return lostNameKeys(storedHolders(state, endpoint), remaining);
  });
}

/** The names that this host's allowlists may mean: "db" for db:5432 and shop/db, and both "db" and "db.lab" for db.lab. */
export function namesInLists(state: StoredRecords): Set<string> {
  const ofSandboxes = Array.from(state.sandboxes.values(), ({ egress }) => egress);
  const ofNetworks = Array.from(state.networks.values(), ({ options }) => options["weft.egress"]?.split(","));
  const entries = [...ofSandboxes, ...ofNetworks].flatMap((words) => (words === undefined ? [] : readEgress(words)));
  const names = entries.flatMap((one) => (one.kind === "name" && !one.below ? one.name.replace(/^.*\//, "") : []));
  return new Set(names.flatMap((name) => [name, name.replace(/\..*/, "")]));
}

function storing(state: StoredRecords, keys: readonly string[]): NameChanges {
  let listed: ReadonlySet<string> | undefined;
  const isNeeded = (key: string): boolean => {
    listed ??= namesInLists(state);
    return listed.has(nameIn(key));
  };
  return state.formerNames.storing(keys, { revisionOf: (key) => state.revision(key), isNeeded });
}

/** What to add to a commit, so that it stores the `lost` names, and forgets those of the networks among its `deletes`. */
export function formerNameChanges(
  state: StoredRecords,
  lost: readonly string[],
  deletes: readonly string[] = [],
): Required<Pick<Transaction, "puts" | "deletes">> {
  const stored = storing(state, lost);
  const removed = deletes.filter((key) => key.startsWith(NETWORK_PREFIX));
  const exists = (id: Id): boolean => state.networks.has(id) || state.setAside.of("network").some((one) => one.id === id);
  const orphans = removed.length === 0 ? [] : state.formerNames.orphans((id) => exists(id) && !removed.includes(networkKey(id)));
  return { puts: stored.puts.map(([key, value]) => ({ key, value })), deletes: [...new Set([...stored.deletes, ...orphans])] };
}
