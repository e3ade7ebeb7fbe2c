// Finds the containers that are only down because Weft has refused a start. Recreating their network is often the remedy, so they start
// with the others. Docker lists them like those that a user has stopped, except for the error of their last start.
import { pluginErrorIn } from "../../diagnostics/sentences.ts";
import type { Config } from "../compose/config.ts";
import { type Container, hasStarted, nameOf, serviceOf } from "../compose/docker.ts";
import { awaitedServices, namedContainers } from "../compose/stages.ts";

export const wasRefused = ({ State }: Container): boolean => !State.Running && pluginErrorIn(State.Error) !== undefined;

/** Reports whether Compose would only have started the container after the other. */
function waitsFor(config: Config, container: Container, other: Container): boolean {
  const service = config.services[serviceOf(container)]!;
  const profilesOf = (one: Container): readonly string[] | undefined => config.services[serviceOf(one)]!.profiles;
  // Nothing tells whether a profile of its own was active.
  if (profilesOf(container)?.some((name) => profilesOf(other)?.includes(name)) === false) return false;
  return [serviceOf(container), ...awaitedServices(service)].includes(serviceOf(other)) || namedContainers(service).includes(nameOf(other));
}

/** Returns those that Weft has refused, and the replicas, sidecars and dependants that have waited for them in vain. */
export function unstartedAmong(config: Config, containers: readonly Container[]): Container[] {
  const waiting = containers.filter((one) => !one.State.Running && (!hasStarted(one) || one.State.Error !== ""));
  const found = new Set(containers.filter(wasRefused));
  for (const other of found) for (const one of waiting) if (waitsFor(config, one, other)) found.add(one);
  return containers.filter((one) => found.has(one));
}
