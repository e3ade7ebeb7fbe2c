// ClusterService: what arrives at the cluster, what is returned of it, and what is refused before it is asked.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { SERVICE_NAMES } from "../../../src/api/proto.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { findNode } from "../../../src/cluster/find-node.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { SECRET } from "../../support/fakes/fake-cluster.ts";

let api: ServedApi;

beforeEach(async () => {
  api = await serveApi();
});
afterEach(() => api.close());

const init = () => api.client.call("cluster", "Init", { advertiseAddress: "" });

describe("the services of the local socket", () => {
  it("are all of proto/ but those that hosts offer each other", () => {
    const services = (file: string): string[] =>
      [...readFileSync(join(ROOT, "proto/weft/v1", file), "utf8").matchAll(/^service (\w+)/gm)].map(([, name]) => `weft.v1.${name}`);
    expect(SERVICE_NAMES).toEqual(expect.arrayContaining(services("cluster.proto")));
    expect(SERVICE_NAMES.filter((name) => services("between.proto").includes(name))).toEqual([]);
  });
});

describe("a cluster", () => {
  it("is made, with a token for the first workers", async () => {
    expect(await api.client.call("cluster", "Status", {})).toMatchObject({ state: "alone", clusterId: "", nodes: 0 });
    const { status, token } = await api.client.call("cluster", "Init", { advertiseAddress: "192.0.2.1" });
    expect(api.cluster.requests[0]).toEqual({ init: { advertiseEspPort: 0, advertiseAddress: "192.0.2.1" } });
    expect(token).toBe(SECRET);
    expect(status).toMatchObject({ state: "following", role: "manager", nodes: 1, managers: 1, revision: "7" });
    expect(status!.managerAddresses).toEqual(["192.0.2.1:7946", "[2001:db8::1]:7946"]);
  });

  it("names the addresses that it wasn't made with, unless the user has chosen", async () => {
    api.cluster.others = ["198.51.100.1"];
    expect((await init()).status!.warnings).toEqual([
      expect.stringMatching(/^other hosts must be able to reach this one at 192\.0\.2\.1.*198\.51\.100\.1 instead, .*underlayAddresses/),
    ]);
    await api.client.call("cluster", "Leave", { force: true });
    expect((await api.client.call("cluster", "Init", { advertiseAddress: "192.0.2.1" })).status!.warnings).toEqual([]);
  });

  it("is joined at a manager, and left", async () => {
    const request = { token: ` ${SECRET}\n`, managers: ["db-1"], advertiseAddress: "" };
    expect((await api.client.call("cluster", "Join", request)).status).toMatchObject({ role: "worker", follows: "db-1", nodes: 2 });
    expect(api.cluster.requests).toEqual([{ join: { ...request, advertiseEspPort: 0, isRoaming: false, token: SECRET } }]);
    api.cluster.warned = ["one"];
    expect(await api.client.call("cluster", "Leave", { force: true })).toEqual({ warnings: ["one"] });
    await expect(api.client.call("cluster", "ListNodes", {})).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringContaining("weft cluster init"),
    });
  });

  it("is recovered, with a warning of what may be missing", async () => {
    await api.client.call("cluster", "Init", {});
    api.cluster.warned = ["one"];
    const recovered = await api.client.call("cluster", "Recover", { force: true });
    expect(recovered).toMatchObject({ status: { state: "following" }, warnings: ["one"] });
    expect(api.cluster.requests.at(-1)).toEqual({ recover: true });
  });

  it("isn't joined without a manager's address", async () => {
    await expect(api.client.call("cluster", "Join", { token: SECRET })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    expect(api.cluster.requests).toEqual([]);
  });
});

describe("tokens", () => {
  beforeEach(init);

  it.each([
    [{}, { role: "worker", ttlS: 86_400, uses: null }],
    [
      { role: "manager", ttlS: -1, uses: 3 },
      { role: "manager", ttlS: null, uses: 3 },
    ],
  ])("of the request %j", async (request, arrived) => {
    const { info } = await api.client.call("cluster", "CreateToken", request);
    expect(api.cluster.requests.at(-1)).toEqual({ createToken: arrived });
    expect(info).toMatchObject({ role: arrived.role, usesLeft: arrived.uses ?? -1 });
    expect(info!.expiresAt === "").toBe(arrived.ttlS === null);
    const { tokens } = await api.client.call("cluster", "ListTokens", {});
    expect(tokens).toContainEqual(info);
    expect(JSON.stringify(tokens)).not.toContain("hash");
  });

  it.each([
    [{ role: "boss" }, 'invalid role "boss": use worker or manager'],
    [{ ttlS: -2 }, "invalid ttl_s -2"],
    [{ ttlS: 10 ** 12 }, "invalid ttl_s 1000000000000"],
    [{ uses: 2 ** 31 }, "invalid uses 2147483648"],
  ])("are refused for %j", async (request, message) => {
    const refused = { code: "INVALID_ARGUMENT", message: expect.stringContaining(message) };
    await expect(api.client.call("cluster", "CreateToken", request)).rejects.toMatchObject(refused);
  });
});

describe("hosts", () => {
  beforeEach(async () => {
    await init();
    api.cluster.add("db-1", { state: "down", roundTripMs: 0.0001 });
    api.cluster.add("web-1");
  });

  const names = async (...filters: string[]) => (await api.client.call("cluster", "ListNodes", { filters })).nodes.map(({ name }) => name);

  it("are listed and filtered", async () => {
    expect(await names()).toEqual(["db-1", "node-a", "web-1"]);
    expect(await names("role=worker")).toEqual(["db-1", "web-1"]);
    expect(await names("role=worker", "state=down")).toEqual(["db-1"]);
    expect(await names("name=^web", "name=node-a")).toEqual(["node-a", "web-1"]);
    await api.client.call("cluster", "UpdateNode", { node: "db-1", labelsAdd: { disk: "ssd" } });
    expect(await names("label=disk=ssd")).toEqual(["db-1"]);
    await expect(names("role=boss")).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    await expect(names("colour=red")).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  it("have a round trip of 0 only if it is unknown", async () => {
    const trip = async (node: string) => (await api.client.call("cluster", "InspectNode", { node })).node!.roundTripUs;
    expect([await trip("self"), await trip("db-1"), await trip("web-1")]).toEqual([0, 1, 250]);
  });

  it("are changed and removed by any reference", async () => {
    const { id } = [...api.cluster.views.values()].find(({ node }) => node.name === "db-1")!.node;
    const request = { node: id.slice(0, 8), role: "manager", availability: "pause", labelsAdd: { a: "1" }, labelsRemove: ["b"] };
    api.cluster.warned = ["two managers are worse than one"];
    const { node, warnings } = await api.client.call("cluster", "UpdateNode", request);
    expect(api.cluster.requests.at(-1)).toEqual({
      ...{ updateNode: id, role: "manager", availability: "pause", labelsAdd: { a: "1" }, labelsRemove: ["b"] },
    });
    expect(node).toMatchObject({ name: "db-1", role: "manager", availability: "pause", labels: { a: "1" } });
    expect(warnings).toEqual(api.cluster.warned);
    const wrong = api.client.call("cluster", "UpdateNode", { node: "db-1", availability: "off" });
    await expect(wrong).rejects.toMatchObject({ message: 'invalid availability "off": use active, pause or drain' });
    await api.client.call("cluster", "RemoveNode", { node: "db-1", force: false });
    expect(await names()).toEqual(["node-a", "web-1"]);
  });

  it("are found by id, name, self and the beginning of the id, in this order", () => {
    const views = [...api.cluster.views.values()];
    const [first, second] = views as [(typeof views)[0], (typeof views)[0]];
    expect(findNode(views, first.node.id)).toBe(first);
    expect(findNode(views, "self").isSelf).toBe(true);
    const named = { ...second, node: { ...second.node, name: first.node.id.slice(0, 3) } };
    expect(findNode([first, named], named.node.name)).toBe(named);
    expect(() => findNode([first, first], "node-a")).toThrow(/matches 2 hosts/);
    expect(() => findNode(views, "")).toThrow(/empty/);
    expect(() => findNode(views, "web-2")).toThrow("node web-2 not found; did you mean web-1?");
  });
});
