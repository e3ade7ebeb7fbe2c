// Portable hosts in the test's process, and small machines on any daemon. All are closed after the test.
// @needs bundle engine
import { devNull } from "node:os";
import { onTestFinished } from "vitest";
import { Guest } from "../../../scripts/demo/guest.ts";
import type { Weft } from "../../../src/api/library.ts";
import type { HostOptions } from "../../../src/portable/library/options.ts";
import { type Host, startHost } from "../../../src/portable/library.ts";

/** The API of either kind of daemon. */
export type Api = Omit<Weft, "close">;
export type Machine = Awaited<ReturnType<typeof Guest.connect>>;
type SandboxRequest = NonNullable<Parameters<Api["sandbox"]["create"]>[0]>;

/** It asks no DNS server of the machine. */
export async function host(options: HostOptions = {}): Promise<Host> {
  const started = await startHost({ ...options, settings: { resolvConf: devNull, ...options.settings } });
  onTestFinished(() => started.close());
  return started;
}

/** Starts hosts with these names, and makes them a cluster whose manager is the first. */
export async function cluster<const Names extends readonly string[]>(...names: Names): Promise<{ [At in keyof Names]: Host }> {
  const hosts = await Promise.all(names.map((name) => host({ name })));
  const { token, status } = await hosts[0]!.cluster.init();
  for (const worker of hosts.slice(1)) await worker.cluster.join({ token, managers: status!.managerAddresses });
  return hosts as { [At in keyof Names]: Host };
}

/** Connects to the first NIC of an existing machine, and asks for its address. */
export async function boot(api: Api, name: string): Promise<Machine> {
  const { mac, card } = (await api.sandbox.inspect({ sandbox: name })).sandbox!.endpoints.find(({ endpoint }) => endpoint!.card)!.endpoint!;
  const guest = await Guest.connect({ mac, path: card!.streamPath });
  onTestFinished(() => guest.close());
  return await guest.boot();
}

/** Creates a machine on the network, and boots it. */
export async function machine(api: Api, name: string, network: string, more: SandboxRequest = {}): Promise<Machine> {
  await api.sandbox.create({ name, attachments: [{ network }], machine: {}, ...more });
  return await boot(api, name);
}

/** Returns the host's diagnostics, except for notes, as "code: message". */
export const warningsOf = async (api: Api): Promise<string[]> =>
  (await api.node.status()).diagnostics.flatMap(({ severity, code, message }) => (severity === "note" ? [] : `${code}: ${message}`));
