// The names that the daemon knows, for completion.
import type { ApiClient } from "../../api/client.ts";

export interface Candidate {
  readonly text: string;
  readonly about?: string;
}

export type Find = (client: ApiClient) => Promise<Candidate[]>;

const networksBy =
  (...filters: string[]): Find =>
  async (client) =>
    (await client.call("network", "List", { filters })).networks.map(({ name, displayName, driver }) => ({
      text: displayName || name,
      about: `${driver} network`,
    }));
export const networks = networksBy();
/** Predefined networks can't be removed. */
export const removableNetworks = networksBy("type=custom");
export const sandboxes: Find = async (client) =>
  (await client.call("sandbox", "List", { filters: [] })).sandboxes.map(({ name }) => ({ text: name, about: "sandbox" }));
export const services: Find = async (client) =>
  (await client.call("service", "List", { filters: [], brief: true })).services.map(({ name, displayName }) => ({
    text: displayName || name,
    about: "service",
  }));
export const projects: Find = async (client) =>
  (await client.call("project", "List", {})).projects.map(({ name, state }) => ({ text: name, about: state }));
export const peers: Find = async (client) =>
  (await client.call("staticPeer", "List", {})).peers.map(({ address }) => ({ text: address, about: "peer" }));
export const nodes: Find = async (client) =>
  (await client.call("cluster", "ListNodes", { filters: [] })).nodes.map(({ name, role }) => ({ text: name, about: role }));
export const policies: Find = async (client) =>
  (await client.call("policy", "List", { network: "" })).policies.map(({ name, network }) => ({
    text: name,
    about: `policy of network ${network}`,
  }));
export const machines: Find = async (client) =>
  (await client.call("sandbox", "List", { filters: [] })).sandboxes.flatMap(({ name, machine }) =>
    machine === null ? [] : { text: name, about: "virtual machine" },
  );
export const faults: Find = async (client) =>
  (await client.call("fault", "List", {})).faults.map(({ id, from, to }) => ({ text: id, about: `from ${from} to ${to}` }));
/** `withPaths`: as `--domain-rm` takes them. */
const domainsBy =
  (withPaths: boolean): Find =>
  async (client) => {
    const { services: all } = await client.call("service", "List", { filters: [], brief: true });
    const owners = new Map(all.flatMap((one) => one.domains.map(({ name, path }) => [withPaths ? name + path : name, one.name] as const)));
    return Array.from(owners, ([text, service]) => ({ text, about: `domain of service ${service}` }));
  };
export const domains = domainsBy(true);
export const domainNames = domainsBy(false);
export const certificates: Find = async (client) =>
  (await client.call("domain", "ListCertificates", {})).certificates.flatMap(({ names }) =>
    names.map((text) => ({ text, about: "certificate" })),
  );
export const routes: Find = async (client) =>
  (await client.call("route", "List", {})).routes.map(({ subnet }) => ({ text: subnet, about: "route" }));
export const tokens: Find = async (client) =>
  (await client.call("cluster", "ListTokens", {})).tokens.map(({ id, role }) => ({ text: id, about: `for a ${role}` }));
