// Preparations and checks that pages of several parts of the manual share.
import { expect } from "vitest";
import { StockMachine, USER } from "../../stock/stock-machine.ts";
import { StockMap } from "../../stock/stock-map.ts";
import { exampleOf, isComposeFile } from "../pages.ts";
import type { Action, Machines } from "./setup.ts";

export const CLUSTER = `
a$ weft cluster init
b$ weft cluster join --token WEFT-1-... 192.0.2.1
`;

export const WORKERS = `${CLUSTER}c$ weft cluster join --token WEFT-1-... 192.0.2.1\n`;

/** Returns the commands, for a page's `assumed`, that save and start the Compose file of its first example or of a section. */
export function composeUp(page: string, heading?: string): string {
  const file = Buffer.from(exampleOf(page, heading).find(isComposeFile)!.text).toString("base64");
  return `$ echo ${file} | base64 -d > compose.yaml\n$ docker compose up -d\n`;
}

export const WAITING = { timeout: 60_000, interval: 250 };

export const onEach =
  (action: (machine: StockMachine) => Promise<unknown>): Action =>
  (machines) =>
    Promise.all(machines.map(action));

/** What the first example of clusters.md does. */
export const cluster: Action = async ([first, ...others]) => {
  const [join] = /weft cluster join .*/.exec(await first.must("sudo weft cluster init"))!;
  for (const other of others) await other.must(`sudo ${join}`);
};

export const pointed =
  (domain: string): Action =>
  ([a]) =>
    a.lan.point(domain, a.address);

export const settingsOf =
  (page: string): Action =>
  ([a]) =>
    a.addSettings(JSON.parse(exampleOf(page).find(({ language }) => language === "json")!.text));

/** Boots the manager db-1, on which the user can log in with ssh. */
export const remoteHost: Action = async ([a]) => {
  const remote = await StockMachine.boot(a.lan, "db-1");
  await Promise.all([a.install("openssh-client"), remote.install("openssh-server").then(() => remote.installWeft())]);
  await cluster([remote]);
  await remote.write(
    ".ssh/authorized_keys",
    await a.must("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519 && cat ~/.ssh/id_ed25519.pub"),
  );
  await a.write(".ssh/config", `Host db-1\n  HostName ${remote.address}\n  User ${USER}\n  StrictHostKeyChecking accept-new\n`);
};

/** The command runs until ctrl-c. */
export const showMap = async ([a]: Machines, command: string): Promise<void> => (await StockMap.open(a, command)).close();

/** Expects that a visitor on the LAN gets the page of Python's server. */
export const serves =
  (url: string): Action =>
  ([a]) =>
    expect.poll(() => a.lan.visit(url), WAITING).toMatch(/Directory listing.* 200$/s);
