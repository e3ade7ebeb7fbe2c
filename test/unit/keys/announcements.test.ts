// The controller's plan asks the key service which peers have keys. test/property/settled.test.ts has a fake in its place.
import { expect, it } from "vitest";
import { Reader } from "../../../src/base/tracked.ts";
import { random } from "../../support/random.ts";
import { SimHost, seedSecret, World } from "../../support/sim/key-world.ts";

it("announces when a peer gets or loses its keys, and only to readers of that peer", async () => {
  const host = new SimHost(new World(random(1)), "10.9.0.1");
  await host.start();
  const keys = host.keys!;
  const told = new Set<string>();
  for (const peer of ["10.9.0.2", "10.9.0.3"]) new Reader(() => told.add(peer)).run(() => keys.hasPeer(peer));
  await keys.setPeer("10.9.0.2", 4789, seedSecret(new Uint8Array(Buffer.from("a seed of thirty-two bytes or more"))));
  expect([...told]).toEqual(["10.9.0.2"]);
  told.clear();
  await keys.removePeer("10.9.0.2");
  expect([...told]).toEqual(["10.9.0.2"]);
});
