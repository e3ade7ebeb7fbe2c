// Keeps track of stored records that can't be used: damaged ones, and those that belong to a damaged object.
//
// They stay in the store unchanged, and everything else keeps working. Their names, subnets, VNIs, interfaces and namespaces stay reserved,
// so a repaired record can be used again. The administrator gets a warning for each, and can remove it (upkeep/discard.ts).

import { alreadyExists } from "../../base/errors.ts";
import { exactName, isShortId } from "../../base/references.ts";
import { shortId } from "../../base/text.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { type Prefix, parsePrefix } from "../../net/prefix.ts";
import { type RecoveredFields, recoverFields } from "../../records/recovered-fields.ts";
import { ENDPOINT_PREFIX, NETWORK_PREFIX, PEER_PREFIX, SANDBOX_PREFIX, SERVICE_PREFIX } from "../../store/keys.ts";

export type Kind = "network" | "sandbox" | "endpoint" | "peer" | "service";

const KINDS: Readonly<Record<string, Kind>> = {
  [NETWORK_PREFIX]: "network",
  [SANDBOX_PREFIX]: "sandbox",
  [ENDPOINT_PREFIX]: "endpoint",
  [PEER_PREFIX]: "peer",
  [SERVICE_PREFIX]: "service",
};

export interface SetAsideRecord {
  readonly key: string;
  readonly kind: Kind;
  /** The id of a peer is "<network id>/192.0.2.2", or "all/192.0.2.2". */
  readonly id: string;
  /** The name in the record. If it is lost, the start of the id. */
  readonly name: string;
  /** Why the record can't be used. Null: only because it belongs to an object that is set aside. */
  readonly reason: string | null;
  readonly recovered: RecoveredFields;
}

export class SetAsideRecords {
  readonly #byKey = new Map<string, SetAsideRecord>();

  /** `json`: the text of the record, if it exists. Keys that don't belong to an object are ignored. */
  add(key: string, json: string, reason: string | null): void {
    const slash = key.indexOf("/") + 1;
    const kind = KINDS[key.slice(0, slash)];
    if (kind === undefined || this.#byKey.has(key)) return;
    const [id, recovered] = [key.slice(slash), recoverFields(json)];
    const name = kind === "peer" ? id.slice(id.indexOf("/") + 1) : (recovered.name ?? shortId(id));
    this.#byKey.set(key, { key, kind, id, name, reason, recovered });
  }

  delete(key: string): void {
    this.#byKey.delete(key);
  }

  of(kind: Kind): SetAsideRecord[] {
    return [...this.#byKey.values()].filter((one) => one.kind === kind);
  }

  /** `reference`: an id, a name, "name:NAME", or the start of an id. */
  find(kind: Kind, reference: string): SetAsideRecord | undefined {
    const all = this.of(kind);
    return (
      all.find(({ id, name }) => id === reference || name === (exactName(reference) ?? reference)) ??
      (isShortId(reference, "change") ? undefined : all.find(({ id }) => id.startsWith(reference)))
    );
  }

  /** The endpoints of a network or a sandbox. */
  endpointsOf(id: string): SetAsideRecord[] {
    return this.of("endpoint").filter(({ recovered }) => recovered.networkId === id || recovered.sandboxId === id);
  }

  /** The keys of all endpoints of the networks and sandboxes with these keys. */
  endpointKeysOf(keys: readonly string[]): string[] {
    if (this.#byKey.size === 0) return [];
    return keys.flatMap((key) => this.endpointsOf(key.slice(key.indexOf("/") + 1)).map((endpoint) => endpoint.key));
  }

  hasName(kind: Kind, name: string): boolean {
    return this.of(kind).some((one) => one.name === name);
  }

  /** Throws ALREADY_EXISTS if an object that is set aside has the name. */
  refuseName(kind: "network" | "sandbox" | "service", name: string): void {
    const owner = this.of(kind).find((one) => one.name === name);
    if (owner === undefined) return;
    throw alreadyExists(
      `${kind} with name ${name} already exists, but its stored record is damaged: restore the store from a backup, or remove it with \`weft ${kind} rm ${shortId(owner.id)}\``,
    );
  }

  /** The subnets of networks, with their names. */
  get subnets(): { readonly name: string; readonly prefix: Prefix }[] {
    return this.of("network").flatMap(({ name, recovered }) => recovered.subnets.map((subnet) => ({ name, prefix: parsePrefix(subnet) })));
  }

  /** Reports whether an interface of this name in the host's namespace belongs to a network that is set aside. */
  hasHostLink(name: string): boolean {
    return this.of("network").some(({ id, recovered }) => name === recovered.interfaceName || name === `br-${shortId(id)}`);
  }

  /** One for each damaged record. */
  get warnings(): Diagnostic[] {
    return [...this.#byKey.values()].flatMap((one) => (one.reason === null ? [] : [describeDamage(one, one.reason, this)]));
  }
}

function describeDamage(record: SetAsideRecord, reason: string, all: SetAsideRecords): Diagnostic {
  const { kind, id, name } = record;
  const endpointCount = kind === "network" ? all.endpointsOf(id).length : 0;
  const also = endpointCount === 0 ? "" : `, and so are its endpoints (${endpointCount})`;
  return diagnostic(
    "record-damaged",
  )`${kind} ${name} was left out, because its stored record is damaged (${reason})${also}: ${remedy`restore the store from a backup, or remove ${howToRemove(record)}`}`;
}

/** Names the object by its id, because another may have its name. */
function howToRemove({ kind, id, name, recovered }: SetAsideRecord): Phrase {
  if (kind === "endpoint")
    return say`the endpoint and its sandbox with ${command(`weft sandbox rm ${shortId(recovered.sandboxId ?? id)}`)}`;
  if (kind !== "peer") return say`it with ${command(`weft ${kind} rm ${shortId(id)}`)}`;
  const networkId = id.slice(0, id.indexOf("/"));
  return say`it with ${command(`weft peer rm ${networkId === "all" ? "" : `--network ${shortId(networkId)} `}${name}`)}`;
}
