// One host with a front door and the network shop, and a visitor on its LAN. The door has a certificate for *.example.org.
import { chmodSync, copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Daemon, eventually } from "../daemon.ts";
import type { Host, Lab } from "../hosts.ts";
import { selfSigned } from "./door-hosts.ts";

export const DOOR = "10.79.0.1";
export const VISITOR = "10.79.0.2";
export const CURL = ["curl", "-sSk", "--noproxy", "*", "--max-time", "30"];
export const TO_DOOR = ["--connect-to", `::${DOOR}:`];

export interface OneDoor {
  readonly daemon: Daemon;
  readonly outside: Host;
  /** The door's user can read it. */
  readonly folder: string;
  /** Returns what curl prints for the visitor. */
  visit(url: string, ...flags: readonly string[]): Promise<string>;
  status(url: string, ...flags: readonly string[]): Promise<number>;
  opened(url: string, ...flags: readonly string[]): Promise<unknown>;
}

/** `caddy`: the program's path. `settings`: as for --set, with FOLDER for `folder`. */
export async function oneDoor(lab: Lab, caddy: string, ...settings: readonly string[]): Promise<OneDoor> {
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-door-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  chmodSync(folder, 0o755);
  copyFileSync(caddy, join(folder, "caddy"));
  const [host, outside] = [await lab.host("a"), await lab.host("outside")];
  await lab.wire([host, "up0", `${DOOR}/24`], [outside, "down0", `${VISITOR}/24`]);
  const args = settings.flatMap((setting) => ["--set", setting.replace("FOLDER", folder)]);
  const daemon = await Daemon.start(lab, host, { nodeName: "a", args, env: { PATH: `${folder}:${process.env.PATH}` } });
  await daemon.must("network", "create", "shop");
  await daemon.must("service", "create", "--network", "shop", "--domain", "www.example.org,redirect=example.org", "www");
  const [cert, key] = await selfSigned(folder, "own", "DNS:*.example.org");
  await daemon.must("domain", "cert", "--cert", cert, "--key", key);
  const visit = async (url: string, ...flags: readonly string[]): Promise<string> =>
    (await outside.execute([...CURL, ...TO_DOOR, ...flags, url])).stdout;
  const status = async (url: string, ...flags: readonly string[]): Promise<number> =>
    Number(await visit(url, "-o", "/dev/null", "-w", "%{http_code}", ...flags));
  const opened = (url: string, ...flags: readonly string[]): Promise<unknown> =>
    eventually(`${url} opens`, async () => (await status(url, ...flags)) === 200);
  return { daemon, outside, folder, visit, status, opened };
}
