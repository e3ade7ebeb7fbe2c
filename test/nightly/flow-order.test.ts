// Several workers, and a hundred flows at a time, between sandboxes of one host and of two. The datagrams of each flow arrive in order.
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { ADDRESSES, twoHosts } from "../support/topologies/two-hosts.ts";

const PROGRAM = ["/usr/bin/python3", "-I", "-S", fileURLToPath(new URL("../support/traffic/order.py", import.meta.url))];
const FLOWS = 100;
const COUNT = Number(process.env.WEFT_DATAGRAMS ?? 200_000);
const MINUTE = 60_000;

const lab = new Lab();
let a: Daemon;
let b: Daemon;
let sandboxes: Readonly<Record<string, Host>>;

beforeAll(async () => {
  // A flow that the kernel takes over overtakes what still waits for the engine.
  ({ a, b, sandboxes } = await twoHosts(lab, ["--set", "datapath.workers=3", "--set", "datapath.kernel=false"]));
});
afterAll(() => lab.dispose());

test(`${FLOWS} flows keep their order in all directions at once`, { timeout: 20 * MINUTE }, async () => {
  const variants = [
    ["a1", "b1", 0],
    ["b1", "a1", 1],
    ["b2", "a2", 0],
    ["a1", "a2", 1],
  ] as const;
  const outcomes = variants.map(async ([from, to, family], i) => {
    const address = ADDRESSES[to]![family];
    const port = String(6000 + i);
    const receiver = lab.background(sandboxes[to]!, [...PROGRAM, "receive", address, port, String(COUNT)]);
    await receiver.until(/receiving/);
    const sender = lab.background(sandboxes[from]!, [...PROGRAM, "send", address, port, String(FLOWS)]);
    const [text] = await receiver.until(/disordered \d+ of \d+ in \d+ flows/, 19 * MINUTE);
    await sender.end("SIGKILL");
    return text;
  });
  for (const text of await Promise.all(outcomes)) expect(text).toMatch(new RegExp(`^disordered 0 of \\d+ in ${FLOWS} flows$`));
  await a.law();
  await b.law();
});
