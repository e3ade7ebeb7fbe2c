// What converting tells the daemon and asks it, through the API. A daemon of an earlier version lacks these calls.
import { promisify } from "node:util";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { afterEach, beforeEach, expect, it, onTestFinished } from "vitest";
import { ApiClient } from "../../../../src/api/client.ts";
import { SERVICES } from "../../../../src/api/proto.ts";
import { checkId, masqueradeObstacle, readConversion, recordConversion } from "../../../../src/cli/converting/record.ts";
import type { CliSession } from "../../../../src/cli/session.ts";
import type { Conversion } from "../../../../src/controller/state/engines.ts";
import { type ServedApi, serveApi } from "../../../support/fakes/api.ts";

const CONVERSION = { networks: ["wiki_default"], file: "/srv/wiki/compose.yaml", edits: "é".repeat(128 * 1024), composeVersion: "2.26.1" };
const NETWORK = { project: "wiki", name: "wiki_default", isForCluster: false };

let api: ServedApi;
beforeEach(async () => {
  api = await serveApi();
});
afterEach(() => api.close());

const sessionOf = (client: ApiClient): CliSession => ({ client }) as CliSession;

/** A daemon that only tells its version, and the state of its cluster. */
async function olderDaemon(version: string, state: string): Promise<CliSession> {
  const answering = (answer: object) => (_: unknown, done: (error: null, answer: object) => void) => done(null, answer);
  const path = `${api.socketPath}.older`;
  const server = new Server();
  server.addService(SERVICES.node, { Version: answering({ version }) });
  server.addService(SERVICES.cluster, { Status: answering({ state }) });
  await promisify(server.bindAsync.bind(server))(`unix:${path}`, ServerCredentials.createInsecure());
  const client = new ApiClient(path);
  onTestFinished(() => {
    client.close();
    server.forceShutdown();
  });
  return sessionOf(client);
}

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

it.each([
  ["0.6.0", "alone", null],
  ["0.6.0", "following", "this host's daemon still runs an older Weft"],
  ["0.5.0", "alone", "this host's daemon still runs an older Weft"],
])("records nothing with a daemon of %s that is %s", async (version, state, obstacle) => {
  const session = await olderDaemon(version, state);
  await recordConversion(session, "wiki", CONVERSION);
  expect(await readConversion(session, "wiki")).toBeNull();
  expect(await masqueradeObstacle(session, NETWORK)).toBe(obstacle);
});

it("gets no id from a daemon without the call", async () => {
  const answer = await checkId(await olderDaemon("0.6.0", "alone"), "wiki");
  expect(answer).toEqual({ id: "", whyNone: expect.stringContaining("still runs an older Weft"), refusal: "" });
});
