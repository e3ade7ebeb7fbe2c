// Removes the networks that Weft has created in Docker. Docker waits for its plugin at each removal, so a small server answers for it.

import { mkdirSync } from "node:fs";
import { basename, dirname } from "node:path";
import { JsonServer } from "../base/json-server.ts";
import type { NetworkAnswer } from "../docker/mirror/answers.ts";
import { DockerApi } from "../docker/mirror/api.ts";
import { CREATED_LABEL } from "../docker/networks/shared-networks.ts";
import { CONSTANT_ANSWERS, CONTENT_TYPE } from "../docker/plugin.ts";

/** `plugin`: the socket, which nobody serves. `say`: called for each network. Those that containers still use remain. */
export async function removeDockerNetworks(plugin: string, socket: string, say: (line: string) => void): Promise<void> {
  const api = new DockerApi(socket);
  if (!api.isDockerRunning) return;
  const listed = await api.get<NetworkAnswer[]>("/networks").catch(() => []);
  const own = listed.filter(({ Driver, Labels }) => Driver === basename(plugin, ".sock") && Labels?.[CREATED_LABEL] !== undefined);
  if (own.length === 0) return;
  mkdirSync(dirname(plugin), { recursive: true });
  const server = await JsonServer.listen({
    ...{ path: plugin, contentType: CONTENT_TYPE, remedy: "stop it first", methods: {} },
    unknown: (method) => ({ status: 200, body: CONSTANT_ANSWERS[method] ?? {} }),
    failed: (_, { message }) => ({ status: 200, body: { Err: message } }),
  });
  for (const { Id, Name } of own) {
    await api.send("DELETE", `/networks/${Id}`).then(
      () => say(`removed Docker's network ${Name}`),
      ({ message }: Error) => say(`keeping Docker's network ${Name}: ${message}`),
    );
  }
  await server.close();
}
