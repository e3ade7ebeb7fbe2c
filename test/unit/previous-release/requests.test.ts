// The library sends nothing that a daemon of 0.7.0 would take for "everybody", unless the program has confirmed that.
import { expect, it } from "vitest";
import { typedApi } from "../../../src/api/library/typed-api.ts";

/** Each call returns the request that would be sent. */
const weft = typedApi({
  closed: new AbortController().signal,
  isRemote: false,
  call: async (_service, _method, request) => request,
  async *stream() {},
});

const DB = { name: "db" };
const apply = (policy: object) => weft.policy.apply({ network: "lab", policies: [{ name: "p", ...policy }] });
const withRule = (rule: object) => apply({ subject: DB, egress: { rules: [rule] } });

it.each<[string, () => Promise<unknown>]>([
  ["from has no clients", () => weft.network.expose({ network: "lab", all: false })],
  ["the selector in subject is empty", () => apply({})],
  ["the selector in subject is empty", () => apply({ subject: { name: undefined, labels: {} } })],
  ["a rule has no peers", () => withRule({ allPeers: false })],
  ["the selector in sandboxes is empty", () => withRule({ peers: [{ sandboxes: { name: "" } }] })],
  ["the selector in networks is empty", () => withRule({ peers: [{ sandboxes: DB, networks: { expressions: [] } }] })],
])("refuses: %s", async (words, call) => {
  await expect(call()).rejects.toMatchObject({ code: "INVALID_ARGUMENT", message: expect.stringContaining(words) });
});

it("sends what is confirmed", async () => {
  expect(await weft.network.expose({ network: "lab", all: true })).toMatchObject({ all: true });
  await apply({ subject: { all: true } });
  await withRule({ allPeers: true });
  await withRule({ peers: [{ sandboxes: { all: true } }, { prefix: "192.0.2.0/24" }] });
});

it("removes a login in the way that both daemons understand", async () => {
  expect(await weft.service.update({ service: "shop", noAuth: true })).toMatchObject({ auth: "", noAuth: true });
});
