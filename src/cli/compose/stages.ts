// Orders services that name another's container, as with `network_mode: container:vpn`. Compose sees no dependency in that form. If it
// recreates both at once, the sidecar may get the container that is about to be removed, and then never starts.
import type { Config, ServiceConfig } from "./config.ts";

/** The names after this prefix in a service's namespaces and `volumes_from`. */
function referencesOf({ network_mode: network, pid, ipc, volumes_from: lenders = [] }: ServiceConfig, prefix: string): string[] {
  return [network, pid, ipc, ...lenders].flatMap((one) => (String(one).startsWith(prefix) ? String(one).split(":")[1]! : []));
}

/** The containers whose namespaces or volumes the service uses, by their names. */
export const namedContainers = (service: ServiceConfig): string[] => referencesOf(service, "container:");

/** The services that Compose starts before this one. */
export const awaitedServices = (service: ServiceConfig): string[] => [
  ...Object.keys(service.depends_on ?? {}),
  ...referencesOf(service, "service:"),
];

/** Returns the services of these containers in groups. Compose must create and start one group after the other. */
export function stagesOf(config: Config, containers: readonly { readonly name: string; readonly service: string }[]): string[][] {
  const services = [...new Set(containers.map(({ service }) => service))].sort();
  const known = new Map<string, number>();
  const stageOf = (name: string): number => {
    const service = config.services[name];
    if (service === undefined || known.has(name)) return known.get(name) ?? 0;
    known.set(name, 0); // for a service that names its own dependent
    const named = namedContainers(service).flatMap((one) => containers.find((other) => other.name === one)?.service ?? []);
    known.set(name, Math.max(0, ...named.map((one) => stageOf(one) + 1), ...awaitedServices(service).map(stageOf)));
    return known.get(name)!;
  };
  // Those that name a container come first, so that a circle never puts them beside it.
  for (const name of services.filter((one) => namedContainers(config.services[one] ?? {}).length > 0)) stageOf(name);
  const inOrder = services.toSorted((a, b) => stageOf(a) - stageOf(b));
  return [...Map.groupBy(inOrder, stageOf).values()];
}
