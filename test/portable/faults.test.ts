// Faults between embedded hosts, through the library. No test waits after a call: each fault must be in effect when it returns.
import { expect, it, vi } from "vitest";
import { SILENCE_MS } from "../../src/faults/across-hosts.ts";
import { cluster, type Machine, machine } from "../support/portable/hosts.ts";

/** How long a test waits for what shouldn't arrive. */
const LOST_MS = 200;

async function threeHosts() {
  const [a, b, c] = await cluster("a", "b", "c");
  await a.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
  await a.service.create({ name: "db", networks: [{ network: "lab" }] });
  const web = await machine(a, "web", "lab");
  const one = await machine(b, "one", "lab", { service: "db" });
  const two = await machine(c, "two", "lab", { service: "db" });
  for (const guest of [web, one, two]) {
    for (const other of [web, one, two]) if (other !== guest) await expect.poll(() => reaches(guest, other)).toBe(true);
  }
  return { a, b, c, web, one, two };
}

const reaches = async (from: Machine, to: Machine): Promise<boolean> => (await from.ping(to.address)) !== null;
const isLost = async (from: Machine, to: Machine): Promise<boolean> => (await from.ping(to.address, LOST_MS)) === null;

it("cuts, loses and delays the packets of sandboxes, services and hosts, and heals them", async () => {
  const { a, b, web, one, two } = await threeHosts();

  const received: string[] = [];
  for (const guest of [one, two]) guest.serve(7, (text: string) => String(received.push(text)));
  const oneWay = await a.fault.add({ from: [{ name: "one" }], to: [{ name: "two" }], cut: true });
  await one.ask(two.address, 7, "cut", LOST_MS);
  await two.ask(one.address, 7, "open", LOST_MS);
  await vi.waitFor(() => expect(received).toEqual(["open"]));
  await oneWay.heal();
  expect(await reaches(one, two)).toBe(true);

  const partition = await a.fault.add({ from: [{ name: "host:b" }], to: [{ name: "host:a" }, { name: "host:c" }], both: true, cut: true });
  expect(await Promise.all([isLost(one, web), isLost(two, one), reaches(web, two)])).toEqual([true, true, true]);
  await partition.heal();
  expect(await Promise.all([reaches(one, web), reaches(two, one)])).toEqual([true, true]);

  const slow = await a.fault.add({ from: [{ name: "web" }], to: [{ name: "db" }], delayMs: 150, both: true });
  for (const member of [one, two]) expect(await web.ping(member.address)).toBeGreaterThan(290);
  await slow.heal();

  const lossy = await a.fault.add({ from: [{ name: "web" }], to: [{ name: "db" }], loss: 0.5, seed: 1 });
  const answers = await Promise.all(Array.from({ length: 40 }, () => web.ping(two.address, 1000)));
  expect(new Set(answers.map((ms) => ms === null))).toEqual(new Set([true, false]));
  await lossy.heal();
  expect((await b.fault.list()).faults).toEqual([]);
  await expect(b.fault.add({ from: [{ name: "one" }], to: [{ name: "two" }], cut: true })).rejects.toThrow(/on a manager \(a\)/);
});

it("affects a sandbox of the call before, and outlasts a host that is closed", async () => {
  const { a, b, c, web, one } = await threeHosts();
  await c.sandbox.create({ name: "late", machine: {}, attachments: [{ network: "lab" }] });
  const partition = await a.fault.add({ from: [{ name: "host:b" }], to: [{ name: "host:a" }, { name: "host:c" }], both: true, cut: true });
  expect((await b.fault.list()).faults[0]!.to).toEqual(["late", "two", "web"]);
  await c.close();
  // Without an answer from c, the fault would end after this time.
  expect(await web.ping(one.address, SILENCE_MS + 2000)).toBeNull();
  expect(await isLost(web, one)).toBe(true);
  await partition.heal();
  expect(await reaches(web, one)).toBe(true);
});
