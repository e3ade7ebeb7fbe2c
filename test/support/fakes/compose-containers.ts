// Containers and services of Compose projects, on a controller with fakes.
import { put } from "../../../src/controller/state/commit.ts";
import { bareAddress } from "../../../src/net/text.ts";
import { COMPOSE_SERVICE_LABEL, PROJECT_LABEL } from "../../../src/records/projects.ts";
import type { NetworkRecord, SandboxRecord } from "../../../src/records/records.ts";
import { serviceKey } from "../../../src/store/keys.ts";
import type { Bench } from "./controller.ts";

type Host = Pick<Bench, "controller" | "namespaces" | "store">;

export interface Container {
  readonly id: string;
  readonly name: string;
  readonly address: string;
}

let count = 0;

/** Creates a network as Docker's plugin does. */
export function projectNetwork({ controller }: Host, project: string, key = "default"): Promise<NetworkRecord> {
  const name = `docker-${(++count).toString(16).padStart(12, "a")}`;
  return controller.networks.create({ name, names: { project, composeName: `${project}_${key}` } });
}

/** Starts a container of a service such as "shop/web", as Docker's plugin does. */
export async function startContainer(
  { controller, namespaces }: Host,
  service: string,
  network: string,
  more: { readonly number?: number; readonly aliases?: readonly string[]; readonly labels?: Record<string, string> } & Pick<
    SandboxRecord,
    "containerCreatedAt" | "composeOutline"
  > = {},
): Promise<Container> {
  const { containers, engines, sandboxes } = controller;
  const [project = "", composeName = ""] = service.split("/");
  const name = `${project}-${composeName}-${more.number ?? 1}`;
  const namespacePath = `/run/docker/netns/${++count}`;
  const address = bareAddress(await engines.leaseAddress(network, "ipv4", null));
  const hostName = await containers.attach({ engine: "docker", namespacePath, name, attach: { network, ipv4: address } });
  const { endpoint } = sandboxes.inspect(name).endpoints[0]!;
  namespaces.moveHostLink(hostName, namespacePath, "eth0", endpoint.mac!);
  await containers.settle();
  const labels = { [PROJECT_LABEL]: project, [COMPOSE_SERVICE_LABEL]: composeName, ...more.labels };
  const { aliases = [composeName], number: _, ...rest } = more;
  await containers.describe(endpoint.sandboxId!, { ...rest, name, hostname: name, labels, aliases, network: endpoint.networkId });
  return { id: endpoint.sandboxId!, name, address };
}

/** Creates the service that labels would make for "shop/web". */
export async function projectService({ controller, store }: Host, reference: string, network: string): Promise<string> {
  const [project = "", composeName = ""] = reference.split("/");
  const { service } = await controller.services.create({ name: `${project}-${composeName}`, networks: [{ network }] });
  await store.commit({ puts: [put(serviceKey(service.id), { ...service, project, composeName })] });
  return service.id;
}
