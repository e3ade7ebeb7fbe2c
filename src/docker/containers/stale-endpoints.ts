// Removes endpoints that Docker has kept of containers that have ended.
//
// A dockerd with live-restore that starts while Weft is down has no driver for Weft's networks. It can't remove the endpoint of a container
// that ends then, and never tries again. The endpoint keeps its address and its name, so the container doesn't start again ("endpoint with
// name web already exists"), and the network can't be removed.
//
// `docker network disconnect --force` removes an endpoint by its name, but only if no container has that name. Otherwise it takes the
// network from the container's settings. So a stopped container has another name for that moment, and gets its own back even after a crash.
//
// The container's endpoint on Docker's own bridge stays, too, with the ports that Docker has published. Docker only frees those when it
// restarts, and only if that endpoint is gone by then.

import type { DockerContext } from "../host.ts";
import type { DockerApi } from "../mirror/api.ts";
import { GATEWAY_BRIDGE } from "../mirror/files/container.ts";
import type { Snapshot } from "../mirror/mirror.ts";

const RENAMED = "-renamed-by-weft";

/** Never call this during a request from Docker. */
export async function removeStaleEndpoints(options: DockerContext, { containers, networks }: Snapshot): Promise<void> {
  const { docker, records, log } = options;
  for (const { Id, Names } of containers) {
    const name = Names?.find((one) => one.endsWith(RENAMED))?.slice(1, -RENAMED.length);
    // Another container may have taken the name.
    if (name !== undefined && (await docker.inspect(name)) === null) await rename(docker.api, Id, name);
  }
  let hasRemoved = false;
  for (const { Id: network } of networks.filter(({ Id }) => records.network(Id))) {
    for (const name of await staleOn(options, network)) {
      if (!(await remove(options, network, name))) continue;
      log.info({ container: name }, "removed an endpoint that Docker kept while Weft was down");
      hasRemoved = true;
    }
  }
  if (!hasRemoved) return;
  for (const name of await staleOn(options, GATEWAY_BRIDGE)) if (name.startsWith("gateway_")) await remove(options, GATEWAY_BRIDGE, name);
}

/** The names of endpoints that have no container, and that Weft has removed. */
async function staleOn({ docker, records }: DockerContext, network: string): Promise<string[]> {
  // An endpoint also has no container while Docker creates or removes it. Weft knows those, before or after Docker's answer.
  const known = records.endpointsOf(network).map(([id]) => id);
  const { Containers } = (await docker.network(network)) ?? {};
  return Object.entries(Containers ?? {})
    .filter(([key, { EndpointID }]) => key.startsWith("ep-") && !known.includes(EndpointID) && records.endpoint(EndpointID) === undefined)
    .map(([, { Name }]) => Name);
}

/** Reports whether it has removed the endpoint. */
async function remove(options: DockerContext, network: string, name: string): Promise<boolean> {
  const { docker } = options;
  const holder = await docker.inspect(name);
  if (holder !== null && (holder.Name !== `/${name}` || holder.State?.Running)) return false;
  if (holder !== null) await rename(docker.api, holder.Id, `${name}${RENAMED}`);
  try {
    if (!(await staleOn(options, network)).includes(name) || (await docker.inspect(name)) !== null) return false;
    await docker.api.send("POST", `/networks/${network}/disconnect`, { Container: name, Force: true });
    return true;
  } finally {
    if (holder !== null) await rename(docker.api, holder.Id, name);
  }
}

const rename = (api: DockerApi, container: string, name: string): Promise<string> =>
  api.send("POST", `/containers/${container}/rename?name=${name}`);
