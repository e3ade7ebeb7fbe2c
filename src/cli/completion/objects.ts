// The names that the daemon knows, for completion.
import type { ApiClient } from "../../api/client.ts";

/** How long the daemon's greeting may take. The user has pressed a key and is waiting. */
const GREETING_MS = 400;

export interface Candidate {
  readonly text: string;
  readonly about?: string;
}

export type Find = (client: ApiClient) => Promise<Candidate[]>;

const networksBy =
  (...filters: string[]): Find =>
  async (client) =>
    (await client.call("network", "List", { filters }, GREETING_MS)).networks.map(({ name, driver }) => ({
      text: name,
      about: `${driver} network`,
    }));
export const networks = networksBy();
/** Predefined networks can't be removed. */
export const removableNetworks = networksBy("type=custom");
export const sandboxes: Find = async (client) =>
  (await client.call("sandbox", "List", { filters: [] }, GREETING_MS)).sandboxes.map(({ name }) => ({ text: name, about: "sandbox" }));
export const services: Find = async (client) =>
  (await client.call("service", "List", { filters: [], brief: true }, GREETING_MS)).services.map(({ name }) => ({
    text: name,
    about: "service",
  }));
export const peers: Find = async (client) =>
  (await client.call("staticPeer", "List", {}, GREETING_MS)).peers.map(({ address }) => ({ text: address, about: "peer" }));
export const nodes: Find = async (client) =>
  (await client.call("cluster", "ListNodes", { filters: [] }, GREETING_MS)).nodes.map(({ name, role }) => ({ text: name, about: role }));
export const policies: Find = async (client) =>
  (await client.call("policy", "List", { network: "" }, GREETING_MS)).policies.map(({ name, network }) => ({
    text: name,
    about: `policy of network ${network}`,
  }));
export const machines: Find = async (client) =>
  (await client.call("sandbox", "List", { filters: [] }, GREETING_MS)).sandboxes.flatMap(({ name, machine }) =>
    machine === null ? [] : { text: name, about: "virtual machine" },
  );
export const faults: Find = async (client) =>
  (await client.call("fault", "List", {}, GREETING_MS)).faults.map(({ id, from, to }) => ({ text: id, about: `from ${from} to ${to}` }));
/** `withPaths`: as `--domain-rm` takes them. */
const domainsBy =
  (withPaths: boolean): Find =>
  async (client) => {
    const { services: all } = await client.call("service", "List", { filters: [], brief: true }, GREETING_MS);
    const owners = new Map(all.flatMap((one) => one.domains.map(({ name, path }) => [withPaths ? name + path : name, one.name] as const)));
    return Array.from(owners, ([text, service]) => ({ text, about: `domain of service ${service}` }));
  };
export const domains = domainsBy(true);
export const domainNames = domainsBy(false);
export const certificates: Find = async (client) =>
  (await client.call("domain", "ListCertificates", {}, GREETING_MS)).certificates.flatMap(({ names }) =>
    names.map((text) => ({ text, about: "certificate" })),
  );
export const routes: Find = async (client) =>
  (await client.call("route", "List", {}, GREETING_MS)).routes.map(({ subnet }) => ({ text: subnet, about: "route" }));
export const tokens: Find = async (client) =>
  (await client.call("cluster", "ListTokens", {}, GREETING_MS)).tokens.map(({ id, role }) => ({ text: id, about: `for a ${role}` }));
