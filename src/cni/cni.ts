// The CNI plugin: what the specification's commands mean for sandboxes. weft-cni (native/src/programs/cni) passes on what a runtime gives
// it.
import { readdirSync, readlinkSync, statfsSync } from "node:fs";
import { z } from "zod";
import { invalidArgument } from "../base/errors.ts";
import type { ContainerKey } from "../controller/changes/containers/in-place.ts";
import type { CnmController } from "../controller/controller.ts";
import { canonicalAddress } from "../net/address.ts";
import { RESOLVER_ADDRESS } from "../net/resolver-addresses.ts";
import { bareAddress } from "../net/text.ts";
import { DOMAIN_LABEL, SERVICE_LABEL } from "../projects/labels.ts";
import type { SandboxRecord } from "../records/records.ts";
import { ANNOTATIONS, type CniConfig, checkConfig, parseConfig, publishedPorts } from "./config.ts";
import { type Attachment, attached, type Containers } from "./containers.ts";
import type { Networks, WantedNetwork } from "./networks.ts";
import { checkVersion, Refusal, resultOf } from "./protocol.ts";

/** The runtime's variables, empty if it hasn't set them, and its standard input. */
export const cniOrder = z.object({
  command: z.string(),
  containerId: z.string(),
  netns: z.string(),
  ifname: z.string(),
  args: z.string(),
  config: z.string(),
  /** Whether the same command was sent before, and its answer was lost. */
  repeated: z.boolean(),
});

export type CniOrder = Readonly<z.output<typeof cniOrder>>;

const BAD_ENVIRONMENT = 4;
const INVALID_CONFIG = 7;
const NOT_AVAILABLE = 50;

type Variable = "containerId" | "netns" | "ifname";
const VARIABLES: Readonly<Record<Variable, { readonly name: string; readonly isValid: (value: string) => boolean }>> = {
  containerId: { name: "CNI_CONTAINERID", isValid: (value) => /^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/.test(value) },
  netns: { name: "CNI_NETNS", isValid: isNamespace },
  ifname: { name: "CNI_IFNAME", isValid: (value) => /^(?!\.\.?$)[^\s/:]{1,15}$/.test(value) },
};

/** The second is the name in an early version of the specification. Null is Go's empty list. */
const VALID_ATTACHMENTS = ["cni.dev/valid-attachments", "cni.dev/attachments"] as const;

interface Command {
  /** The first version of the specification that has the command. */
  readonly first: string;
  run(order: CniOrder, config: Readonly<Record<string, unknown>>): Promise<object> | object;
}

/** Provides labels of this host's pods, if it is a Kubernetes node. */
export interface PodLabels {
  /** Completes the labels from CNI. Null: the pod isn't known yet, and gets its labels later. */
  labelsOf(given: Readonly<Record<string, string>>): Promise<Readonly<Record<string, string>> | null>;
}

const ENGINE = "cni";
const keyOf = ({ containerId }: CniOrder): ContainerKey => ({ engine: ENGINE, id: containerId });

export class CniPlugin {
  readonly #host: CnmController["containers"];
  readonly #containers: Containers;
  readonly #networks: Networks;
  readonly #pods: PodLabels | undefined;
  readonly #commands: Readonly<Record<string, Command>> = {
    ADD: { first: "0.3.0", run: (order, config) => this.#add(order, checkConfig(config)) },
    DEL: { first: "0.3.0", run: (order) => this.#del(order) },
    CHECK: { first: "0.4.0", run: (order, config) => this.#check(order, checkConfig(config)) },
    GC: { first: "1.1.0", run: (_, config) => this.#collect(checkConfig(config)) },
    STATUS: { first: "1.1.0", run: (_, config) => this.#status(checkConfig(config)) },
  };

  constructor(host: CnmController["containers"], containers: Containers, networks: Networks, pods?: PodLabels) {
    this.#pods = pods;
    this.#host = host;
    this.#containers = containers;
    this.#networks = networks;
  }

  /** Returns what the plugin prints; an empty object: nothing. Throws a Refusal. */
  async run(order: CniOrder): Promise<object> {
    const { command } = order;
    const known = Object.hasOwn(this.#commands, command) ? this.#commands[command] : undefined;
    if (known === undefined) {
      throw new Refusal(
        BAD_ENVIRONMENT,
        `CNI_COMMAND is ${JSON.stringify(command)}: it must be one of ${Object.keys(this.#commands).join(", ")}, VERSION`,
      );
    }
    const config = parseConfig(order.config);
    checkVersion(config.cniVersion, known.first);
    try {
      return await known.run(order, config);
    } catch (error) {
      const refusal = Refusal.of(error);
      refusal.cniVersion = String(config.cniVersion);
      throw refusal;
    }
  }

  async #add(order: CniOrder, config: CniConfig): Promise<object> {
    require(order, "containerId", "netns", "ifname");
    if (config.prevResult) {
      throw new Refusal(
        INVALID_CONFIG,
        "field prevResult: another plugin has already run, but weft creates the interface: put it first in the list",
      );
    }
    const network = await this.#networks.ensure(networkOf(config));
    const attachment = attachmentOf(order, config);
    const labels = this.#pods === undefined ? attachment.labels : await this.#pods.labelsOf(attachment.labels);
    const described = labels === null ? { isUnnamed: true } : { labels };
    const added = await this.#containers.attach({ ...attachment, ...described, network }, order.repeated);
    return resultOf(config.cniVersion, added, await this.#host.gateways(added.sandbox));
  }

  /**
   * Works without a namespace, and with a configuration that ADD would refuse, because it must always be possible to remove a container.
   */
  async #del(order: CniOrder): Promise<object> {
    require(order, "containerId", "ifname");
    await this.#containers.detach(keyOf(order), order.ifname);
    return {};
  }

  async #check(order: CniOrder, config: CniConfig): Promise<object> {
    require(order, "containerId", "netns", "ifname");
    const { containerId, ifname } = order;
    const container = this.#host.find(keyOf(order));
    if (container === undefined || attached(container, ifname) === undefined) {
      // Not the specification's code 3, which tells a runtime that no DEL is needed, even for other plugins.
      throw invalidState(`container ${containerId} has no interface ${ifname} on a Weft network: create the container again`);
    }
    const expected = addressesIn(config.prevResult, ifname);
    const present = new Set(
      (await this.#host.addresses(container.sandbox)).map((one) => `${one.interfaceName} ${bareAddress(one.address)}`),
    );
    const missing = expected.filter((address) => !present.has(`${ifname} ${address}`));
    if (missing.length > 0)
      throw invalidState(
        `interface ${ifname} of container ${containerId} no longer has ${missing.join(" and ")}: create the container again`,
      );
    return {};
  }

  /** Removes what the runtime doesn't know. Without the runtime's list, only containers whose namespace is gone. */
  async #collect(config: CniConfig): Promise<object> {
    await this.#containers.removeEnded();
    const key = VALID_ATTACHMENTS.find((one) => config[one] !== undefined);
    if (key === undefined) return {};
    const valid = new Set((config[key] ?? []).map(({ containerID, ifname }) => `${containerID} ${ifname}`));
    for (const sandbox of this.#host.list()) {
      if (sandbox.engine !== ENGINE) continue;
      const { id } = sandbox.container!;
      const { endpoints = [] } = this.#host.find({ engine: ENGINE, id }) ?? {};
      const stale = endpoints.flatMap(({ endpoint: { cniNetwork, interfaceName } }) =>
        cniNetwork === config.name && !valid.has(`${id} ${interfaceName}`) ? interfaceName! : [],
      );
      // Several runtimes may use the same configuration, but each only lists its own containers.
      if (stale.length === 0 || hasProcesses(sandbox)) continue;
      for (const interfaceName of stale) await this.#containers.detach({ engine: ENGINE, id }, interfaceName);
    }
    return {};
  }

  #status(config: CniConfig): object {
    try {
      this.#networks.find(networkOf(config));
      return {};
    } catch (error) {
      throw new Refusal(NOT_AVAILABLE, (error as Error).message);
    }
  }
}

/** linux/magic.h, NSFS_MAGIC. */
const NAMESPACE_FILES = 0x6e736673;

function isNamespace(path: string): boolean {
  try {
    return statfsSync(path).type === NAMESPACE_FILES;
  } catch {
    return false;
  }
}

function require(order: CniOrder, ...variables: Variable[]): void {
  const wrong = variables.filter((one) => !VARIABLES[one].isValid(order[one]));
  if (wrong.length === 0) return;
  const values = wrong.map((one) => `${VARIABLES[one].name} is ${order[one] === "" ? "missing" : JSON.stringify(order[one])}`);
  throw new Refusal(
    BAD_ENVIRONMENT,
    `${values.join(", ")}: specify the container's id, the path of its namespace, and a name for the interface`,
  );
}

const networkOf = ({ network, name, driver, subnets, ipv6 = false, internal = false, options = {} }: CniConfig): WantedNetwork => ({
  ...{ existing: network, name, driver, ipv6, internal, options },
  subnets: subnets.map((subnet) => ({ subnet })),
});

/** Labels of pods, with Kubernetes' names. */
const POD_LABELS: Readonly<Record<string, string>> = {
  K8S_POD_NAMESPACE: "io.kubernetes.pod.namespace",
  K8S_POD_NAME: "io.kubernetes.pod.name",
  K8S_POD_UID: "io.kubernetes.pod.uid",
};

function attachmentOf(order: CniOrder, config: CniConfig): Omit<Attachment, "network"> {
  const given = new Map(order.args.split(";").flatMap((pair) => (pair.includes("=") ? [splitAt(pair, pair.indexOf("="))] : [])));
  const { ips = [], mac = "", aliases = [], portMappings = [], dns, bandwidth } = config.runtimeConfig ?? {};
  const { ips: idealIps = [], labels = [] } = config.args?.cni ?? {};
  const annotations = config.runtimeConfig?.[ANNOTATIONS] ?? {};
  const addresses = [ips, idealIps, (given.get("IP") ?? "").split(",").filter((one) => one !== "")].find((all) => all.length > 0) ?? [];
  const [pod = "", namespace] = [given.get("K8S_POD_NAME"), given.get("K8S_POD_NAMESPACE")];
  const servers = dns?.servers ?? config.dns?.nameservers ?? [];
  const search = dns?.searches ?? config.dns?.search ?? [];
  const domain = config.dns?.domain ?? "";
  return {
    ...{ container: keyOf(order), namespacePath: order.netns, interfaceName: order.ifname, cniNetwork: config.name },
    name: [pod, namespace].filter(Boolean).join("."),
    hostname: pod,
    aliases: Array.isArray(aliases) ? aliases : (aliases[config.name] ?? []),
    addresses: addresses.map((one) => canonicalAddress(bareAddress(one))),
    mac: mac || given.get("MAC") || "",
    publish: publishedPorts(portMappings),
    limit: { incoming: bytesOf(bandwidth?.ingressRate), outgoing: bytesOf(bandwidth?.egressRate) },
    labels: Object.fromEntries([
      ...labels.map(({ key, value }): [string, string] => [key, value]),
      ...[SERVICE_LABEL, DOMAIN_LABEL].flatMap((key): [string, string][] => (annotations[key] ? [[key, annotations[key]]] : [])),
      ...Object.entries(POD_LABELS).flatMap(([name, label]): [string, string][] => (given.get(name) ? [[label, given.get(name)!]] : [])),
    ]),
    dns: {
      // If a pod's resolv.conf names Weft's resolver, that address is passed on here too.
      servers: servers.filter((one) => one !== RESOLVER_ADDRESS),
      search: search.length === 0 && domain !== "" ? [domain] : search,
      options: dns?.options ?? config.dns?.options ?? [],
    },
  };
}

/** 0 bits per second means no limit. */
const bytesOf = (bits: number | undefined): number | null => (bits ? Math.ceil(bits / 8) : null);

const splitAt = (text: string, at: number): [string, string] => [text.slice(0, at), text.slice(at + 1)];

/** Returns the interface's addresses in a result, as left by the plugins after this one. */
function addressesIn(result: unknown, interfaceName: string): string[] {
  if (typeof result !== "object" || result === null) {
    throw invalidArgument("field prevResult is missing: CHECK needs the result of the container's ADD");
  }
  const { interfaces, ips } = result as {
    interfaces?: { name?: string; sandbox?: string }[] | null;
    ips?: { address: string; interface?: number }[] | null;
  };
  const isOwn = (at: number | undefined): boolean =>
    at !== undefined && interfaces?.[at]?.name === interfaceName && Boolean(interfaces[at].sandbox);
  return (ips ?? []).flatMap((one) => (isOwn(one.interface) ? canonicalAddress(bareAddress(one.address)) : []));
}

const invalidState = (message: string): Refusal => new Refusal(100, message);

/** Reports whether a process is in the container's namespace. */
function hasProcesses({ container }: SandboxRecord): boolean {
  const namespace = `net:[${container!.inode}]`;
  return readdirSync("/proc").some((pid) => {
    try {
      return /^\d+$/.test(pid) && readlinkSync(`/proc/${pid}/ns/net`) === namespace;
    } catch {
      return false; // it has ended
    }
  });
}
