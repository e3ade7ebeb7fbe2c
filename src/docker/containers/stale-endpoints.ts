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
import type { NetworkAnswer } from "../mirror/answers.ts";
import type { DockerApi } from "../mirror/api.ts";
import { GATEWAY_BRIDGE } from "../mirror/files/container.ts";

const RENAMED = "-renamed-by-weft";

interface ContainerAnswer {
  readonly Id: string;
  readonly Name: string;
  readonly State: { readonly Running: boolean };
}

/** `networks`: Docker's ids of those that have Weft's driver. Never call this during a request from Docker. */
export async function removeStaleEndpoints(options: DockerContext, networks: readonly string[]): Promise<void> {
  const { api, log } = options;
  const filters = encodeURIComponent(JSON.stringify({ name: [`${RENAMED}$`] }));
  for (const { Id, Names } of await api.get<{ Id: string; Names: string[] }[]>(`/containers/json?all=1&filters=${filters}`)) {
    const name = Names.find((one) => one.endsWith(RENAMED))?.slice(1, -RENAMED.length);
    // Another container may have taken the name.
    if (name !== undefined && (await containerCalled(api, name)) === null) await rename(api, Id, name);
  }
  let hasRemoved = false;
  for (const network of networks) {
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
async function staleOn({ api, records }: DockerContext, network: string): Promise<string[]> {
  // An endpoint also has no container while Docker creates or removes it. Weft knows those, before or after Docker's answer.
  const known = records.endpointsOf(network).map(([id]) => id);
  const { Containers } = (await api.find<NetworkAnswer>(`/networks/${network}`)) ?? {};
  return Object.entries(Containers ?? {})
    .filter(([key, { EndpointID }]) => key.startsWith("ep-") && !known.includes(EndpointID) && records.endpoint(EndpointID) === undefined)
    .map(([, { Name }]) => Name);
}

/** Reports whether it has removed the endpoint. */
async function remove(options: DockerContext, network: string, name: string): Promise<boolean> {
  const { api } = options;
  const holder = await containerCalled(api, name);
  if (holder !== null && (holder.Name !== `/${name}` || holder.State.Running)) return false;
  if (holder !== null) await rename(api, holder.Id, `${name}${RENAMED}`);
  try {
    if (!(await staleOn(options, network)).includes(name) || (await containerCalled(api, name)) !== null) return false;
    await api.send("POST", `/networks/${network}/disconnect`, { Container: name, Force: true });
    return true;
  } finally {
    if (holder !== null) await rename(api, holder.Id, name);
  }
}

/** Docker also takes a name such as "db" for the start of another container's id. */
const containerCalled = (api: DockerApi, name: string): Promise<ContainerAnswer | null> =>
  api.find<ContainerAnswer>(`/containers/${name}/json`);

const rename = (api: DockerApi, container: string, name: string): Promise<string> =>
  api.send("POST", `/containers/${container}/rename?name=${name}`);
