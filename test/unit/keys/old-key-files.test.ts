// When a static peer counts as one that may wait for its upgrade. test/nightly/encrypted-versions.test.ts has a real one.
import { expect, it } from "vitest";
import { secretJson } from "../../../src/keys/stored.ts";
import { peerSecretKey } from "../../../src/store/keys.ts";
import { random } from "../../support/random.ts";
import { SEED } from "../../support/sim/handshake-pair.ts";
import { SimHost, seedSecret, World } from "../../support/sim/key-world.ts";

const OWN = "10.9.0.1";
const PEER = "10.9.0.2";

async function started(isOld: boolean): Promise<SimHost> {
  const host = new SimHost(new World(random(1)), OWN);
  await host.start();
  await host.keys!.setPeer(PEER, 4789, { ...seedSecret(SEED), ...(isOld && { isFromOldFile: true }) });
  return host;
}

async function obstacleAfter(host: SimHost, seconds: number): Promise<string | undefined> {
  for (let second = 0; second < seconds; second++) await host.world.second();
  return host.keys!.peers()[0]!.obstacle;
}

async function restart(host: SimHost): Promise<void> {
  host.crash();
  await host.start();
}

/** Lets the peer make a handshake, and go down. */
async function meetPeer({ world }: SimHost): Promise<void> {
  const peer = new SimHost(world, PEER);
  await peer.start();
  await peer.keys!.setPeer(OWN, 4789, seedSecret(SEED));
  await world.exchange();
  peer.crash();
}

it("a silent peer with an old file counts after a moment, also after a restart, and never again after a handshake", async () => {
  const host = await started(true);
  expect(await obstacleAfter(host, 9)).toBeUndefined();
  expect(await obstacleAfter(host, 1)).toBe("old-key-file");
  await restart(host);
  expect(await obstacleAfter(host, 9)).toBeUndefined();
  expect(await obstacleAfter(host, 1)).toBe("old-key-file");
  await meetPeer(host);
  expect(await obstacleAfter(host, 0)).toBeUndefined();
  await restart(host);
  expect(await obstacleAfter(host, 60)).toBeUndefined();
});

it("a handshake that the store has refused to note is noted later", async () => {
  const host = await started(true);
  const { commit } = host.store;
  host.store.commit = () => Promise.reject(new Error("read-only file system"));
  await meetPeer(host);
  expect(await obstacleAfter(host, 20)).toBeUndefined();
  host.store.commit = commit;
  await host.world.second();
  await restart(host);
  expect(await obstacleAfter(host, 20)).toBeUndefined();
});

it("a silent peer with a new file never counts, also if that has replaced an old one", async () => {
  expect(await obstacleAfter(await started(false), 60)).toBeUndefined();
  const host = await started(true);
  await host.keys!.removePeer(PEER);
  await host.keys!.setPeer(PEER, 4789, seedSecret(SEED));
  expect(await obstacleAfter(host, 20)).toBeUndefined();
  await restart(host);
  expect(await obstacleAfter(host, 20)).toBeUndefined();
});

it.each([
  ["both ids", "a", "a"],
  ["its address as this host's id", PEER, null],
  ["this host's address as its id", null, OWN],
])("a stored peer with equal names (%s) is kept, gets nothing, and has only that obstacle", async (_, localId, peerId) => {
  const host = await started(true);
  await host.store.commit({ puts: [{ key: peerSecretKey(PEER), value: secretJson(4789, seedSecret(SEED, localId, peerId)) }] });
  await restart(host);
  host.world.recorded.length = 0;
  expect(await obstacleAfter(host, 20)).toBe("equal-ids");
  expect(host.keys!.warnings).toEqual([]);
  expect(host.world.recorded).toEqual([]);
});
