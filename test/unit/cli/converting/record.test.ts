// What converting tells the daemon and asks it, through the API.
import { afterEach, beforeEach, expect, it, onTestFinished } from "vitest";
import { ApiClient } from "../../../../src/api/client.ts";
import { checkPorts, keepRules, masqueradeObstacle, readConversion, recordConversion } from "../../../../src/cli/converting/record.ts";
import type { CliSession } from "../../../../src/cli/session.ts";
import type { Conversion } from "../../../../src/controller/state/engines.ts";
import { type ServedApi, serveApi } from "../../../support/fakes/api.ts";
import { versionOnlyDaemon } from "../../../support/fakes/version-only-daemon.ts";

const CONVERSION = { networks: ["wiki_default"], file: "/srv/wiki/compose.yaml", edits: "é".repeat(128 * 1024), composeVersion: "2.26.1" };
const NETWORK = { project: "wiki", name: "wiki_default", isForCluster: false };

let api: ServedApi;
beforeEach(async () => {
  api = await serveApi();
});
afterEach(() => api.close());

const sessionOf = (client: ApiClient): CliSession => ({ client }) as CliSession;

it("passes a conversion and an obstacle unchanged", async () => {
  const stored = new Map<string, Conversion | null>();
  api.controller.engines.addPlugin({
    hostWarnings: () => [],
    layoutOfProject: async () => ({ services: [], networks: [], hostAddresses: [] }),
    conversions: {
      get: (project) => stored.get(project) ?? null,
      set: async (project, conversion) => void stored.set(project, conversion),
      isClosed: () => false,
      keepRules: async () => {},
      masqueradeObstacle: async ({ project, composeName }, isForCluster) => (isForCluster ? `${project} ${composeName}` : null),
      firewallRules: async () => ({ interfaceName: "", interfaceChains: [], addresses: [], zones: [] }),
      closingPorts: async () => [],
    },
  });
  const session = sessionOf(api.client);
  await recordConversion(session, "wiki", CONVERSION);
  expect(await readConversion(session, "wiki")).toEqual(CONVERSION);
  expect((await api.client.call("project", "Describe", { name: "wiki" })).conversion).toEqual(CONVERSION);
  const empty = { networks: [], file: "", edits: "", composeVersion: "" };
  await recordConversion(session, "wiki", empty);
  expect(await readConversion(session, "wiki")).toEqual(empty);
  await recordConversion(session, "wiki", null);
  expect(await readConversion(session, "wiki")).toBeNull();
  expect(await masqueradeObstacle(session, NETWORK)).toBeNull();
  expect(await masqueradeObstacle(session, { ...NETWORK, isForCluster: true })).toBe("wiki wiki_default");
});

it("doesn't take a daemon that is down, or doesn't follow Docker, for one without a record", async () => {
  await expect(readConversion(sessionOf(api.client), "wiki")).rejects.toThrow("this daemon doesn't follow Docker");
  const client = new ApiClient(`${api.socketPath}.missing`);
  onTestFinished(() => client.close());
  await expect(readConversion(sessionOf(client), "wiki")).rejects.toMatchObject({ code: "UNAVAILABLE" });
  await expect(recordConversion(sessionOf(client), "wiki", CONVERSION)).rejects.toMatchObject({ code: "UNAVAILABLE" });
});

it("goes on without the calls that a daemon of 0.7.0 lacks", async () => {
  const client = new ApiClient((await versionOnlyDaemon("0.7.0")).socketPath);
  onTestFinished(() => client.close());
  await keepRules(sessionOf(client), { project: "wiki" });
  expect(await checkPorts(sessionOf(client), {})).toEqual([]);
});
