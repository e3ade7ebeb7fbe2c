// A cluster on up to ten hosts of one link. It grows and shrinks between measurements, because ten daemons are what this machine can bear.
//
// Each host has a sandbox with bench/reach.ts, which finds out when endpoints of other hosts are there.
import { join } from "node:path";
import { connect } from "../scripts/lab/link.ts";
import { ROOT, StepError } from "../scripts/steps.mjs";
import { ApiClient } from "../src/api/client.ts";
import { type Open, open } from "./child.ts";
import { now } from "./time.ts";
import { lab, namespace, socketOf, startDaemon } from "./topology.ts";

export interface Member {
  name: string;
  address: string;
  /** its pid */
  daemon: number;
  client: ApiClient;
  /** bench/reach.ts in a sandbox */
  eye: Open;
}

export const LINK = "link";
export const NETWORK = "bench";
/** With this option, unknown names without a dot aren't forwarded. */
const DNS = { options: ["ndots:1"] };
const REACHED_MS = 60_000;

export const PLACES = Array.from({ length: 10 }, (_, n) => ({ name: `n${n}`, address: `10.212.0.${n + 1}` }));

/** The hosts of the cluster, starting with the manager. */
export const members: Member[] = [];
let serial = 0;
let isLinked = false;

/** Connects the hosts if necessary. */
export async function link(): Promise<void> {
  if (isLinked) return;
  isLinked = true;
  for (const { name } of PLACES) await namespace(name);
  await connect(lab, LINK, PLACES);
}

/** Returns a name that no sandbox has used. */
export const nextName = (): string => `s${serial++}`;

export async function createSandbox({ client }: Member, name: string): Promise<void> {
  await client.call("sandbox", "Create", { name, attachments: [{ network: NETWORK }], dns: DNS });
}

export async function removeSandbox({ client }: Member, name: string): Promise<void> {
  await client.call("sandbox", "Remove", { sandbox: name, force: true });
}

/** Resolves with the time at which a member reaches the sandbox with this name. */
export async function reached({ eye, name: at }: Member, name: string): Promise<number> {
  eye.write(`${name}\n`);
  const line = await eye.line((text) => text.startsWith(`${name} `), REACHED_MS);
  if (line === null) throw new StepError(`${name} isn't reached from ${at} within ${REACHED_MS / 1000} s`);
  return Number(line.split(" ")[1]);
}

/** Grows or shrinks the cluster. For each host that joined, returns how many seconds passed until its first sandbox was reachable. */
export async function resize(count: number): Promise<number[]> {
  await link();
  while (members.length > count) await leave(members.pop()!);
  const seconds = [];
  while (members.length < count) {
    const place = PLACES[members.length]!;
    const daemon = await startDaemon(place.name, place.address);
    const client = new ApiClient(socketOf(place.name));
    const started = now();
    await enter(client);
    const member = { ...place, daemon, client, eye: {} as Open };
    const first = nextName();
    const [manager] = members;
    const found = manager && reached(manager, first);
    found?.catch(() => {}); // awaited below
    await createSandbox(member, first);
    if (found) seconds.push(((await found) - started) / 1000);
    member.eye = await lookFrom(member, first);
    members.push(member);
  }
  return seconds;
}

async function enter(client: Member["client"]) {
  const [manager] = members;
  if (manager === undefined) {
    await client.call("cluster", "Init", {});
    const ipam = [{ subnet: "10.221.0.0/16" }];
    await client.call("network", "Create", { name: NETWORK, driver: "overlay", internal: true, ipam, options: { encrypted: "false" } });
    return;
  }
  const { token } = await manager.client.call("cluster", "CreateToken", {});
  await client.call("cluster", "Join", { token, managers: [manager.address] });
}

async function lookFrom({ client }: Member, sandbox: string) {
  const found = await client.call("sandbox", "Inspect", { sandbox });
  const eye = open(found.sandbox!.namespacePath, [process.execPath, join(ROOT, "bench/reach.ts")]);
  await eye.line((text) => text === "ready", REACHED_MS);
  return eye;
}

async function leave({ client, daemon, eye }: Member) {
  await eye.end();
  const { sandboxes } = await client.call("sandbox", "List", {});
  for (const { id } of sandboxes) await client.call("sandbox", "Remove", { sandbox: id, force: true });
  await client.call("cluster", "Leave", { force: true });
  client.close();
  await lab.end(daemon);
}

/**
 * Watches the events of all other members. Resolves when the watch has started, with a promise of the time at which all of them have
 * reported a state of this member: "down", "ready".
 */
export async function watch(of: Member, state: string): Promise<{ known: Promise<number> }> {
  const over = new AbortController();
  const filters = ["type=node", `event=${state}`];
  const streams = members
    .filter((member) => member !== of)
    .map(({ client }) => client.stream("event", "Watch", { filters }, over.signal)[Symbol.asyncIterator]());
  await Promise.all(streams.map((stream) => stream.next())); // the first response comes immediately
  const seen = streams.map(async (stream) => {
    for (;;) {
      const { value, done } = await stream.next();
      if (done || value.events.some(({ attributes }) => attributes.name === of.name)) return;
    }
  });
  const known = Promise.all(seen).then(() => {
    const at = now();
    over.abort();
    return at;
  });
  return { known };
}
