// Asks Compose whether it would leave a container alone, apart from Weft's settings. An equal hash proves that. Another hash only proves
// a change if the same version has made it.
//
// `config --hash` skips steps that `up` takes before it hashes: it doesn't resolve references to other services, nor drop the dependencies
// that --no-deps has left out, and before version 5 it ignores env_file. So Compose also hashes the resolved files after these steps.
import type { Resolved } from "../compose.ts";
import type { Config, ServiceConfig } from "../config.ts";
import { type Container, composeLabel, serviceOf } from "../docker.ts";

/** `service`: the container's, with the Weft settings that it runs with. Returns the forms that it may have had when `up` hashed it. */
function formsOf(service: ServiceConfig, container: Container): ServiceConfig[] {
  const { NetworkMode, IpcMode, PidMode, VolumesFrom } = container.HostConfig;
  const modes = Object.entries({ network_mode: NetworkMode, ipc: IpcMode, pid: PidMode });
  const resolved = {
    ...service,
    ...Object.fromEntries(modes.filter(([key]) => String(service[key]).startsWith("service:"))),
    ...(service.volumes_from && { volumes_from: VolumesFrom ?? [] }),
  };
  const awaited = composeLabel(container, "depends_on")
    .split(",")
    .map((one) => one.split(":")[0]);
  const all = Object.entries(service.depends_on ?? {});
  // Compose hashes a network without settings differently for `default:` and `default: {}`.
  const networksWith = (empty: null | object): ServiceConfig["networks"] =>
    Object.fromEntries(
      Object.entries(service.networks ?? {}).map(([key, one]) => [key, one && Object.keys(one).length === 0 ? empty : one]),
    );
  return [all, all.filter(([name]) => awaited.includes(name))].flatMap((dependencies) =>
    [null, {}].map((empty) => ({
      ...resolved,
      depends_on: Object.fromEntries(dependencies),
      ...(service.networks && { networks: networksWith(empty)! }),
    })),
  );
}

/** Returns the containers whose hash Compose doesn't reproduce. `services`: the service of each, as for `formsOf`. */
export async function withOtherHashes(resolved: Resolved, services: ReadonlyMap<Container, ServiceConfig>): Promise<Container[]> {
  const { compose, profiles, config } = resolved;
  const hashOf = (one: Container): string => composeLabel(one, "config-hash");
  const plain = await compose.hashes(compose.invocation.files, [...profiles, "config"]);
  const left = [...services.keys()].filter((one) => plain.get(serviceOf(one)) !== hashOf(one));
  if (left.length === 0 || compose.isFirst) return left;
  // A service's name isn't hashed, so one file can have all forms.
  const forms = left.flatMap((one) => formsOf(services.get(one)!, one));
  const text = JSON.stringify({ ...config, services: Object.fromEntries(forms.map((form, at) => [`form-${at}`, form])) } satisfies Config);
  const hashes = [...(await compose.hashes([{ text }], ["--profile", "*", "config", "--no-normalize", "--no-consistency"])).values()];
  return left.filter((one) => !hashes.includes(hashOf(one)));
}
