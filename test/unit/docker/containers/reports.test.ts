// Which containers `weft status` names, by what Docker lists. test/sim/dockerd.test.ts varies the order of events.
import { expect, it } from "vitest";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { ask, bench, ENDPOINT, failing, known, run, SHOP, sandboxes, tell, useDocker } from "../../../support/docker/docker-double.ts";

useDocker();

const BEFORE = "2026-03-01T12:00:00.9Z";
const RESTART = "2026-03-01T12:00:00.912345678Z";
const AFTER = "2026-03-01T12:00:01Z";

const warnings = (): string[] => sentences(bench.controller.warnings());
const on = (NetworkID: string): object => ({ NetworkSettings: { Networks: { home: { NetworkID } } } });

function add(Id: string, more: object): void {
  known[`/containers/${Id}/json`] = { Id, Name: `/${Id}`, Config: { Labels: {} }, ...more };
  tell("start", { name: Id }, Id);
}

const sidecar = (id: string, StartedAt: string, owner = "vpn", Status = "running"): void =>
  add(id, { State: { Status, StartedAt }, HostConfig: { NetworkMode: `container:${owner}` } });

async function startVpn(config: object = {}): Promise<void> {
  await run("vpn", config, null, { State: { StartedAt: RESTART } });
  await expect.poll(() => sandboxes()[0]?.sandbox.name).toBe("vpn");
}

it("names the sidecars that started before their owner in one command, until they restart", async () => {
  await startVpn();
  for (const [id, time] of Object.entries({ sonarr: BEFORE, later: AFTER, qb: BEFORE })) sidecar(id, time);
  await expect
    .poll(warnings)
    .toEqual([expect.stringMatching(/^containers qb\b.* sonarr lost the network of container vpn .*: run `docker restart qb sonarr`$/)]);
  sidecar("qb", AFTER);
  await expect.poll(warnings).toEqual([expect.stringMatching(/^container sonarr lost .*`docker restart sonarr`$/)]);
});

it("names no sidecar that may be fine, or that isn't on Weft's networks", async () => {
  await startVpn();
  for (const id of ["silent", "mute"]) failing.add(`/containers/${id}/json`);
  add("mute", { ...on(SHOP.NetworkID), State: { StartedAt: RESTART } });
  add("bridged", { ...on("bridge"), State: { StartedAt: RESTART } });
  sidecar("simultaneous", RESTART);
  sidecar("restarting", BEFORE, "vpn", "restarting");
  sidecar("silent", BEFORE);
  for (const owner of ["mute", "bridged", "removed"]) sidecar(`of-${owner}`, BEFORE, owner);
  sidecar("qb", BEFORE);
  await expect.poll(warnings).toEqual([expect.stringMatching(/^container qb lost /)]);
  failing.clear();
});

it("warns of labels on another driver's network, but not of a container whose network `down` has removed", async () => {
  const Labels = { "weft.bandwidth": "8mbit" };
  await startVpn({ Labels });
  add("stray", { ...on("bridge"), Config: { Labels } });
  const idle = (): string[] => warnings().filter((text) => text.includes("have no effect"));
  await expect.poll(idle).toEqual([expect.stringContaining("container stray (weft.bandwidth)")]);
  for (const method of ["Leave", "DeleteEndpoint"]) await ask(`NetworkDriver.${method}`, ENDPOINT);
  await ask("NetworkDriver.DeleteNetwork", SHOP);
  expect(idle()).toEqual([expect.stringContaining("container stray ")]);
});

it("names a container that Weft has refused, with the reason, until it is removed", async () => {
  await startVpn();
  const failed = (text: string): object => ({ ...on(SHOP.NetworkID), State: { Status: "created", StartedAt: BEFORE, Error: text } });
  add("typo", failed("failed to set up container networking: remote: cannot read weft.egress: use a port"));
  add("other", failed("Bind for 0.0.0.0:80 failed: port is already allocated"));
  const remove = (): void => {
    delete known["/containers/typo/json"];
    tell("destroy", {}, "typo");
  };
  const { text } = await expectRemedy("container-refused", () => bench.controller.warnings(), remove);
  expect([text, warnings()]).toEqual([expect.stringMatching(/^container typo didn't start: cannot read weft.egress: use a port$/), []]);
});
