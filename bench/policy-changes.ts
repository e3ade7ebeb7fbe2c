// How soon is a change of a network's policies in force on ten hosts? A sandbox on each host sends datagrams to the next one, and has a
// connection to it that is idle. A policy forbids both, and its removal allows them again. The commands run on the manager's host.
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { ROOT, StepError } from "../scripts/steps.mjs";
import { type Open, open } from "./child.ts";
import { members, NETWORK, resize } from "./cluster-hosts.ts";
import { median, p99 } from "./statistics.ts";
import { now } from "./time.ts";
import { weft } from "./topology.ts";

export const subjects = ["10 hosts"];

const HOSTS = 10;
const CHANGES = 20;
const LABEL = "app=box";
const POLICY = "bench";
const SEEN_MS = 20_000;
/** Pause between changes, so none overlaps with the work for the previous one. */
const PAUSE_MS = 300;
const CALM_MS = 5000;

const KINDS = { closed: "datagrams are refused", reset: "a forbidden connection ends", open: "datagrams are allowed again" };
export type Kind = keyof typeof KINDS;

export const metrics: Record<string, { title: string; unit: string; digits: number }> = {
  commandMs: { title: "weft policy allow, p50", unit: "ms", digits: 0 },
  ...Object.fromEntries(
    Object.entries(KINDS).flatMap(([kind, title]) => [
      [`${kind}P50Ms`, { title: `${title} on each host: after the command's start, p50`, unit: "ms", digits: 0 }],
      [`${kind}P99Ms`, { title: "the same, p99", unit: "ms", digits: 0 }],
      [`${kind}AcknowledgedP50Ms`, { title: "after the command's end, p50", unit: "ms", digits: 0 }],
      [`${kind}AcknowledgedP99Ms`, { title: "the same, p99", unit: "ms", digits: 0 }],
    ]),
  ),
};

export interface Box {
  name: string;
  eye: Open;
}

let made: Promise<Box[]> | undefined;

/** Creates a sandbox on each host with bench/policy-eye.ts, which watches the next host's sandbox. */
async function boxes(): Promise<Box[]> {
  await resize(HOSTS);
  const found = await Promise.all(
    members.map(async ({ client, name }) => {
      const labels = { app: "box" };
      await client.call("sandbox", "Create", { name: `box-${name}`, labels, attachments: [{ network: NETWORK }] });
      const { sandbox } = await client.call("sandbox", "Inspect", { sandbox: `box-${name}` });
      const eye = open(sandbox?.namespacePath ?? "", [process.execPath, join(ROOT, "bench/policy-eye.ts")]);
      await line(eye, "ready", name);
      return { name, eye, address: (sandbox?.endpoints[0]?.endpoint?.ipv4 ?? "").replace(/\/.*/, "") };
    }),
  );
  await Promise.all(
    found.map(async ({ name, eye }, n) => {
      const seen = line(eye, "connected", name);
      eye.write(`${found[(n + 1) % found.length]?.address}\n`);
      await seen;
    }),
  );
  await wait(CALM_MS);
  return found;
}

/** Resolves with the time at which the eye saw this. */
async function line(eye: Box["eye"], what: string, host: string) {
  const text = await eye.line((one) => one.startsWith(what), SEEN_MS);
  if (text === null) throw new StepError(`the sandbox on ${host} doesn't say "${what}" within ${SEEN_MS / 1000} s`);
  return Number(text.split(" ")[1]);
}

/** Runs a command, and records how long after its start and its end each host saw the effect. */
async function change(all: Box[], argv: string[], kinds: Kind[], samples: Record<string, number[]>) {
  const seen = kinds.flatMap((kind) => all.map(async ({ name, eye }) => ({ kind, at: await line(eye, kind, name) })));
  const started = now();
  await weft(all[0]?.name ?? "", ["policy", ...argv]);
  const ended = now();
  for (const { kind, at } of await Promise.all(seen)) {
    samples[kind]?.push(at - started);
    samples[`${kind}Acknowledged`]?.push(Math.max(0, at - ended));
  }
  return ended - started;
}

export async function measure(): Promise<Record<string, number>> {
  made ??= boxes();
  const all = await made;
  const commands = [];
  const samples: Record<string, number[]> = Object.fromEntries(
    Object.keys(KINDS).flatMap((kind) => [kind, `${kind}Acknowledged`].map((one) => [one, []])),
  );
  for (let n = 0; n < CHANGES; n++) {
    const allow = ["allow", "-y", "--network", NETWORK, "--name", POLICY, "--from", "app=nobody", "--to", LABEL];
    commands.push(await change(all, allow, ["closed", "reset"], samples));
    await wait(PAUSE_MS);
    const connected = all.map(({ name, eye }) => line(eye, "connected", name));
    await change(all, ["rm", "--network", NETWORK, POLICY], ["open"], samples);
    await Promise.all(connected);
    await wait(PAUSE_MS);
  }
  const figures = Object.entries(samples).flatMap(([kind, values]) => [
    [`${kind}P50Ms`, median(values)],
    [`${kind}P99Ms`, p99(values)],
  ]);
  return { commandMs: median(commands), ...Object.fromEntries(figures) };
}
