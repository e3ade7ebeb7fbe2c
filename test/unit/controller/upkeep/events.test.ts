// The events of the controller: which there are, in which order, and what a client gets that comes back.
import { beforeEach, describe, expect, it } from "vitest";
import type { ControllerEvent, EventBatch } from "../../../../src/controller/types.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";

let bench: Bench;
const never = new AbortController().signal;

/** "network connect lab" */
const texts = ({ events }: EventBatch): string[] => events.map(({ type, action, attributes }) => `${type} ${action} ${attributes.name}`);

beforeEach(async () => {
  bench = await startController();
  await bench.controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
});

async function since(sequence: number): Promise<EventBatch> {
  const { value } = await bench.controller.events.follow(sequence, never).next();
  return value!;
}

describe("events", () => {
  it("tell of objects before their connections, and the other way round at the end", async () => {
    const { controller } = bench;
    const { sequence } = controller.events.kept;
    await controller.sandboxes.create({ name: "a", networks: [{ network: "lab" }], labels: { team: "x" } });
    await controller.sandboxes.rename("a", "b");
    await controller.services.create({ name: "web", networks: [{ network: "lab" }] });
    await controller.sandboxes.update("b", { service: "web" });
    await controller.sandboxes.remove("b", true);
    await controller.services.remove("web");
    await controller.peers.add("192.0.2.9", undefined, undefined);
    await controller.peers.remove("192.0.2.9", undefined);
    await controller.networks.remove("lab");
    const batch = await since(sequence);
    expect(texts(batch)).toEqual([
      ...["sandbox create a", "network connect lab", "sandbox rename b", "service create web", "sandbox update b"],
      ...["member join b", "member serving b", "member draining b", "network disconnect lab", "sandbox destroy b"],
      ...["member leave b", "service remove web"],
      ...["peer create 192.0.2.9", "peer remove 192.0.2.9", "network destroy lab"],
    ]);
    expect(batch.events[0]!.attributes).toEqual({ name: "a", team: "x" });
    expect(batch.events[1]!.attributes.container).toBe(batch.events[0]!.id);
    expect(batch.events[2]!.attributes.oldName).toBe("a");
  });

  it("name the policies of a network, beside its update", async () => {
    const { controller } = bench;
    const { sequence } = controller.events.kept;
    const policy = (name: string, port: number) => ({
      ...{ name, subject: { name: "db" } },
      ingress: [{ peers: [], ports: [{ protocol: "tcp" as const, first: port, last: port }] }],
    });
    await controller.policies.apply("lab", [policy("one", 1), policy("two", 2)], false);
    await controller.policies.apply("lab", [policy("one", 1), policy("two", 3)], false);
    await controller.policies.apply("lab", [policy("one", 1)], false);
    await controller.policies.apply("lab", [policy("three", 3)], true);
    await controller.policies.remove("lab", ["one"]);
    await controller.networks.remove("lab");
    const batch = await since(sequence);
    expect(texts(batch)).toEqual([
      ...["network update lab", "policy create one", "policy create two"],
      ...["network update lab", "policy update two"],
      ...["network update lab", "policy remove one"],
      ...["policy remove two", "network destroy lab"],
    ]);
    const [{ id: networkId }, created] = batch.events as [ControllerEvent, ControllerEvent];
    expect(created).toMatchObject({ id: "one", attributes: { name: "one", network: "lab", networkId } });
  });

  it("don't tell of an object that couldn't be applied", async () => {
    const { controller, namespaces } = bench;
    const { sequence } = controller.events.kept;
    namespaces.onChange = (what) => {
      if (what.startsWith("create /var")) throw new Error("no room");
    };
    await expect(controller.sandboxes.create({ name: "a", networks: [{ network: "lab" }] })).rejects.toThrow("no room");
    expect((await since(sequence)).events).toEqual([]);
  });

  it("reach a client that waits, and go on where it was", async () => {
    const { controller } = bench;
    const stop = new AbortController();
    const stream = controller.events.follow(undefined, stop.signal);
    const first = (await stream.next()).value!;
    expect(first.events).toEqual([]);
    const next = stream.next();
    await controller.networks.create({ name: "one" });
    const { value } = await next;
    expect(texts(value!)).toEqual(["network create one"]);
    stop.abort();
    expect((await stream.next()).done).toBe(true);
    await controller.networks.create({ name: "two" });
    expect(texts(await since(value!.sequence))).toEqual(["network create two"]);
  });

  it("are refused to a client that has missed some", async () => {
    const { controller, store } = bench;
    const { sequence } = controller.events.kept;
    for (let round = 0; round < 2100; round++) {
      await controller.peers.add("192.0.2.9", undefined, undefined);
      await controller.peers.remove("192.0.2.9", undefined);
    }
    await expect(since(sequence)).rejects.toThrow(/events after \d+ are gone, because .*: list the objects again, and watch from \d+/);
    const latest = controller.events.kept.sequence;
    expect((await since(latest)).events).toEqual([]);
    // The clock of this test stands still, so that the next daemon begins where the first one did.
    bench = await startController({ store, options: { clock: { nowIso: () => "2026-01-31T12:00:10.000Z" } } });
    await expect(since(latest)).rejects.toThrow("are gone");
  });
});
