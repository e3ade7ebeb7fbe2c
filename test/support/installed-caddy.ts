// The newest Caddy on a host with Weft's package (installed-hosts.ts).
import { join } from "node:path";
import { unpackPartner } from "./partners.ts";
import type { SystemdHost } from "./systemd-host.ts";

export async function addCaddy(host: SystemdHost): Promise<void> {
  await host.must("install", join(await unpackPartner("door", "newest"), "bin/caddy"), "/usr/local/bin/caddy");
}
