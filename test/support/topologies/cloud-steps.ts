// What users do with the hosts of clouds.ts, and what they see there.
import { dirname } from "node:path";
import { eventually, WEFT } from "../daemon.ts";
import type { Outcome } from "../hosts.ts";
import type { PageHost } from "../manual/pages.ts";
import { fieldsOf } from "../traffic/link-capture.ts";
import { world } from "../worlds/choice.ts";
import type { Machine } from "./clouds.ts";

/** Runs a shell command line on the host itself, for commands that look at its interfaces or send packets. */
export const typeOn = ({ host, daemon }: Machine, command: string): Promise<Outcome> =>
  host.execute(["sh", "-c", `exec 2>&1; ${command}`], {
    env: { ...world().env, PATH: `${dirname(WEFT)}:${process.env.PATH}`, WEFT_SOCKET: daemon.socket },
    timeoutMs: 60_000,
  });

export const pageHost = (machine: Machine): PageHost => ({
  type: (command) => typeOn(machine, command).then(({ code, stdout }) => ({ code, output: stdout })),
});

/** Gives each host a sandbox on the network, named `NETWORK-HOST`. */
export async function inhabit(network: string, ...machines: readonly Machine[]): Promise<void> {
  const create = async ({ name, daemon }: Machine): Promise<void> => {
    await eventually(`${name} knows ${network}`, async () => (await daemon.cli(["network", "inspect", network])).code === 0);
    await daemon.must("sandbox", "create", "--network", network, `${network}-${name}`);
  };
  await Promise.all(machines.map(create));
}

/** Fills the pings, so that a capture shows whether they are readable. */
const MARK = Buffer.from("in the clear");

/** Reports whether the sandbox of one host gets an answer from that of another. */
export async function answers(network: string, from: Machine, to: Machine): Promise<boolean> {
  const [{ NetworkSettings }] = await to.daemon.json("sandbox", "inspect", `${network}-${to.name}`);
  const sandbox = await from.daemon.enter(`${network}-${from.name}`);
  return await sandbox.reaches(NetworkSettings.Networks[network].IPAddress, ["-p", MARK.toString("hex")], 1);
}

export const pairsOf = (machines: readonly Machine[]): [Machine, Machine][] =>
  machines.flatMap((from) => machines.flatMap((to): [Machine, Machine][] => (from === to ? [] : [[from, to]])));

/** Waits until the sandboxes of all the hosts reach each other, and each host sees the others as ready. */
export async function whole(network: string, machines: readonly Machine[], timeoutMs = 60_000): Promise<void> {
  const ends = pairsOf(machines).map(async ([from, to]) => {
    const isWhole = async (): Promise<boolean> => (await answers(network, from, to)) && (await shown(from, to, "Status")) === "Ready";
    await eventually(`${from.name} reaches ${to.name}`, isWhole, timeoutMs);
  });
  const follows = machines.map(({ name, daemon }) =>
    eventually(`${name} follows`, async () => (await daemon.api.call("cluster", "Status", {})).state === "following", timeoutMs),
  );
  const failures = (await Promise.allSettled([...ends, ...follows])).flatMap((one) =>
    one.status === "rejected" ? one.reason.message : [],
  );
  if (failures.length === 0) return;
  const views = machines.map(async ({ name, daemon }) => `${name}:\n${await daemon.must("node", "ls")}\n${daemon.log.slice(-3000)}`);
  throw new Error([...failures, ...(await Promise.all(views))].join("\n"));
}

/** A field of `weft node ls` on one host about another. */
export async function shown(on: Machine, about: Machine, field: string): Promise<string | undefined> {
  const lines = await on.daemon.must("node", "ls", "--format", `{{.Hostname}}={{.${field}}}`);
  return new RegExp(`^${about.name}=(.*)$`, "m").exec(lines)?.[1];
}

/** The column WAY. */
export const way = async (from: Machine, to: Machine): Promise<string | undefined> =>
  (await shown(from, to, "Scope")) || (await shown(from, to, "Way"));

/** The packets of a capture in which a ping of `answers` or a VXLAN header can be read. */
export const readable = async (file: string): Promise<string[]> =>
  (await fieldsOf(file, `vxlan or frame contains "${MARK}"`, ["ip.src", "ip.dst", "_ws.col.Protocol"])).map((row) => row.join(" "));

/** Which addresses have sent to which in a capture: "198.51.100.7 > 203.0.113.9". */
export async function talkers(file: string, filter = "ip"): Promise<string[]> {
  const rows = await fieldsOf(file, filter, ["ip.src", "ip.dst"]);
  // An ICMP error also has the addresses of the packet that it is about.
  return [...new Set(rows.map((row) => row.map((field) => field.split(",")[0]).join(" > ")))].sort();
}

/** Makes the host a manager, and returns a token for workers. */
export const init = ({ daemon }: Machine, ...flags: readonly string[]): Promise<string> => daemon.must("cluster", "init", "-q", ...flags);

/** `rest`: flags, and where the manager is. */
export const join = ({ daemon }: Machine, token: string, ...rest: readonly string[]): Promise<string> =>
  daemon.must("cluster", "join", "--token", token, ...rest);

/** Creates the encrypted network `shop` on the first host, and waits until it connects all of them. */
export async function shop(...machines: readonly Machine[]): Promise<void> {
  await machines[0]!.daemon.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  await inhabit("shop", ...machines);
  await whole("shop", machines);
}

/** Waits until a field of `weft node ls` has the value. */
export const shows = (on: Machine, about: Machine, field: string, value: string, timeoutMs = 60_000): Promise<unknown> =>
  eventually(`${on.name} shows ${field} ${value} for ${about.name}`, async () => (await shown(on, about, field)) === value, timeoutMs);
