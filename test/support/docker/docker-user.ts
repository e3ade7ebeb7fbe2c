// What a user does on a host of docker-hosts.ts that has `docker compose`.
import { fromStatus, type Shown } from "../diagnostics.ts";
import type { DockerHost } from "./docker-hosts.ts";

export const statusOf = async (host: DockerHost): Promise<Shown[]> => fromStatus(await host.weft("status", "--format", "json"));

/** Writes the project's Compose file. Returns a function that runs commands in its folder. */
export async function projectOn(host: DockerHost, name: string, text: string): Promise<(script: string) => Promise<string>> {
  await host.write(`${host.disk}/${name}/compose.yaml`, text);
  return (script) => host.shell(`cd ${host.disk}/${name}; ${script}`);
}

/** The host name of the `serverImage` that answers the container at this address. Empty: none does. */
export const visit = async (host: DockerHost, from: string, to: string): Promise<string> =>
  (await host.try("exec", from, "timeout", "5", "/bin/busybox", "wget", "-qO-", `http://${to}/hostname`)).stdout.trim();
