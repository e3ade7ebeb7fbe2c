// Decides what an empty value means in a field that restricts. Protobuf can't tell `egress: []` from no list, so the daemon would allow
// everything, or change nothing. The library still sees the difference: it closes, or refuses. To restrict nothing, a program leaves the
// field out.
//
// test/unit/api/empty-values.test.ts fails until each new field of a request is either here, or known to need nothing.
import type { IField, IType } from "protobufjs/light.js";
import { DEFINITIONS } from "../proto.ts";
import { cameUnset, isObject, refused } from "./fields.ts";

/** The list becomes ["none"]. */
const CLOSES = Symbol("closes");

/** By message and field. A text is the remedy of a refusal. */
export const WHEN_EMPTY: Readonly<Record<string, typeof CLOSES | string>> = {
  "CreateSandboxRequest.egress": CLOSES,
  "CreateSandboxRequest.ingress": CLOSES,
  "UpdateSandboxRequest.egress": CLOSES,
  "UpdateSandboxRequest.ingress": CLOSES,
  "Sleep.wakeBy": CLOSES,
  "CreateSandboxRequest.attachments": "list its networks, or leave it out for the default ones",
  "CreateServiceRequest.networks": "list its networks, or leave it out for the network bridge",
  "CreateServiceRequest.passwords": "add a user, or leave it out if visitors need no password",
  "CreateServiceRequest.auth": "name the login's service, or leave it out if visitors need no login",
  "UpdateServiceRequest.auth": "name the login's service, or write noAuth: true to remove the login",
  "Domain.from": "list the clients, or remove the domain to admit nobody. To admit everybody, write public: true instead",
  "Domain.passwords": "add a user, or remove the domain to admit nobody. To admit everybody, write public: true instead",
  "Domain.auth": "name the login's service. To admit everybody, write public: true instead",
  "PortSpec.hostAddress": "name an address of the host, or leave it out to publish on all",
  "ExposeNetworkRequest.from": "list the clients, or call network.hide to admit nobody. To admit everybody, write all: true instead",
  "PolicyRule.peers": "list the peers, or remove the rule to allow nobody. To allow everybody, write allPeers: true instead",
  "PolicyRule.ports": "list the ports, remove the rule to allow none, or leave it out to allow all",
  "AddStaticPeerRequest.network": "name a network, or leave it out to add the peer to all overlay networks",
  "CreateTokenRequest.uses": "write at least 1, or leave it out for any number of hosts",
  "CreateTokenRequest.ttlS": "write at least 1, or leave it out for a day",
  "PruneNetworksRequest.filters": "add a filter, or leave it out to remove all unused networks",
};

/** These fields open nothing, so the messages in them restrict nothing either. */
const NOT_OPENING: readonly string[] = [
  "CreateSandboxRequest.expose",
  "UpdateSandboxRequest.publishRemove",
  "UpdateServiceRequest.publishRemove",
  "UpdateServiceRequest.domainRemove",
];

const isInteger = ({ type }: IField): boolean => /^u?int\d+$/.test(type);

/** Reports whether the daemon would get the same as without the field. */
function isEmpty(field: IField, value: unknown): boolean {
  if (isInteger(field)) return Math.trunc(Number(value)) === 0;
  return isObject(value) ? Object.keys(value).length === 0 : !value;
}

function decided(name: string, field: IField, message: Readonly<Record<string, unknown>>, key: string, prefix: string): unknown {
  const [value, meaning] = [message[key], WHEN_EMPTY[`${name}.${key}`]];
  if (value === undefined || NOT_OPENING.includes(`${name}.${key}`)) return value;
  if (meaning !== undefined && isEmpty(field, value) && !cameUnset(message, key)) {
    if (typeof meaning === "string") throw refused(`${prefix}${key} is ${isInteger(field) ? value : "empty"}: ${meaning}`);
    // A Set has no keys either, whatever is in it.
    if (!Array.isArray(value)) throw refused(`${prefix}${key} is no list: write one, or leave it out`);
    return ["none"];
  }
  if (!Array.isArray(value)) return withoutOpenings(field.type, value, `${prefix}${key}.`);
  return value.map((one, at) => withoutOpenings(field.type, one, `${prefix}${key}[${at}].`));
}

/** Returns a copy in which empty allowlists allow nothing. Throws INVALID_ARGUMENT for other empty restrictions. `name`: the message's. */
export function withoutOpenings(name: string, message: unknown, prefix = ""): unknown {
  const { fields } = (DEFINITIONS[name] ?? {}) as Partial<IType>;
  if (fields === undefined || !isObject(message)) return message;
  return Object.fromEntries(Object.entries(fields).map(([key, field]) => [key, decided(name, field, message, key, prefix)]));
}
