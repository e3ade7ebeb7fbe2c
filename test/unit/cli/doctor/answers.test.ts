// What doctor asks the daemon. The client is a stand-in that records the calls.
import { setImmediate as turn } from "node:timers/promises";
import { expect, it } from "vitest";
import type { ApiClient } from "../../../../src/api/client.ts";
import { answersOf } from "../../../../src/cli/doctor/doctor.ts";

it("makes the calls that wait for a manager at the same time, so that their delays don't add up", async () => {
  const local = {
    status: { cluster: { state: "member" } },
    underlay: [],
    peers: [],
    sandboxes: [],
    networks: [
      { id: "a", driver: "overlay", options: {} },
      { id: "b", driver: "overlay", options: {} },
    ],
  };
  const waiting: string[] = [];
  const call = (_service: string, method: string): Promise<object> => {
    if (method === "Info" || method === "List") return Promise.resolve(local);
    waiting.push(method);
    return new Promise(() => {});
  };
  void answersOf({ call } as unknown as ApiClient);
  await turn();
  expect(waiting.sort()).toEqual(["Inspect", "Inspect", "ListNodes"]);
});

it("leaves out a host that is down with the user's consent, but not once it is back", async () => {
  const host = (name: string, state: string) => ({ name, state, addresses: ["192.0.2.9"], publicAddress: null });
  const nodes = [host("laptop", "down"), host("server", "down"), host("tablet", "ready")];
  const answers: Readonly<Record<string, object>> = {
    Info: { status: { cluster: { state: "following" }, acceptedWarnings: 2 }, underlay: [{ address: "192.0.2.1" }] },
    List: { peers: nodes.map(({ name }) => ({ node: name })), sandboxes: [], networks: [] },
    ListNodes: { nodes },
    ListWarnings: { accepted: ["laptop", "tablet"].map((object) => ({ code: "host-down", object })) },
  };
  const { hosts, keyed } = await answersOf({ call: async (_: string, method: string) => answers[method] } as unknown as ApiClient);
  expect(hosts.map(({ name }) => name)).toEqual(["server", "tablet"]);
  expect(keyed.map(({ node }) => node)).toEqual(["server", "tablet"]);
});
