// An empty value in a field that restricts never means everybody: in the library, and for other clients where a call names its clients.
import type { IType } from "protobufjs/light.js";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { Domain, Policy } from "../../../src/api/generated/library.ts";
import { WHEN_EMPTY } from "../../../src/api/library/empty-values.ts";
import { connect, type Weft } from "../../../src/api/library.ts";
import { policyMessage } from "../../../src/api/policy-messages.ts";
import { DEFINITIONS, requestTypeOf, SERVICES } from "../../../src/api/proto.ts";
import { policiesIn } from "../../../src/cli/policy-files.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { NOT_RESTRICTING, ONLY_READING, SAFE_IN_DAEMON } from "../../support/request-fields.ts";

let api: ServedApi;
let weft: Weft;
const LAB = [{ network: "lab" }];

beforeEach(async () => {
  api = await serveApi();
  weft = await connect({ socket: api.socketPath });
  await weft.network.create({ name: "lab" });
  for (const name of ["db", "stranger"]) await weft.sandbox.create({ name, attachments: LAB });
});
afterEach(async () => {
  weft.close();
  await api.close();
});

async function expectRefusal(call: () => Promise<unknown>, words: string): Promise<void> {
  const before = api.controller.requests.length;
  await expect(call()).rejects.toMatchObject({ code: "INVALID_ARGUMENT", message: expect.stringContaining(words) });
  expect(api.controller.requests).toHaveLength(before);
}

const reaches = async (from: string, to: string): Promise<boolean> => (await weft.policy.explain({ from, to, port: 22 })).allowed;

/** The ways in which a program sends back what it has read. */
const COPIES: [string, <T extends object>(read: T) => T][] = [
  ["itself", (read) => read],
  ["a shallow copy", (read) => ({ ...read })],
  ["JSON", (read) => JSON.parse(JSON.stringify(read))],
];

it("is decided for each field of each request", () => {
  const requests = Object.values(SERVICES).flatMap((methods) => Object.values(methods).map(({ path }) => requestTypeOf(path)));
  const messages = new Set(requests.filter((name) => !ONLY_READING.includes(name)));
  const fields: string[] = [];
  for (const name of messages) {
    for (const [key, { type }] of Object.entries((DEFINITIONS[name] as IType).fields)) {
      if (type !== "bool") fields.push(`${name}.${key}`);
      if ("fields" in (DEFINITIONS[type] ?? {})) messages.add(type);
    }
  }
  const harmless = [SAFE_IN_DAEMON, NOT_RESTRICTING].flatMap(Object.entries<string>);
  const decided = [...Object.keys(WHEN_EMPTY), ...harmless.flatMap(([name, keys]) => keys.split(" ").map((key) => `${name}.${key}`))];
  expect(decided.sort(), "list each field in src/api/library/empty-values.ts or test/support/request-fields.ts").toEqual(fields.sort());
});

describe.each(["egress", "ingress"] as const)("a sandbox's %s", (list) => {
  const isOpen = (name: string): Promise<boolean> => (list === "egress" ? reaches(name, "stranger") : reaches("stranger", name));

  it("allows nothing if it is empty, and everything if it is left out", async () => {
    await weft.sandbox.create({ name: "closed", attachments: LAB, [list]: [] });
    await weft.sandbox.create({ name: "open", attachments: LAB, [list]: undefined });
    expect([await isOpen("closed"), await isOpen("open")]).toEqual([false, true]);
  });

  it("loses its last entry in an update", async () => {
    await weft.sandbox.update({ sandbox: "db", [list]: ["stranger"] });
    expect(await isOpen("db")).toBe(true);
    await weft.sandbox.update({ sandbox: "db", [list]: [] });
    expect(await isOpen("db")).toBe(false);
  });

  it.each([null, "", new Set(["stranger"])])("is refused as %o", async (value) => {
    await expectRefusal(() => weft.sandbox.create({ attachments: LAB, [list]: value }), `${list} is no list`);
  });

  it.each(COPIES)("stays open if the sandbox is sent back as %s, but not if its last entry was removed", async (_, copy) => {
    const read = copy((await weft.sandbox.inspect({ sandbox: "db" })).sandbox!);
    await weft.sandbox.update({ ...read, sandbox: "db", service: undefined, serviceWeight: undefined, publishAdd: [{ portFirst: 80 }] });
    expect(await isOpen("db")).toBe(true);

    const limited = copy((await weft.sandbox.update({ sandbox: "db", [list]: ["stranger"] })).sandbox!);
    limited[list].pop();
    await weft.sandbox.update({ ...limited, sandbox: "db", service: undefined, serviceWeight: undefined });
    expect(await isOpen("db")).toBe(false);
  });

  it("keeps its meaning if it is taken from a response, unlike another empty list", async () => {
    const read = (await weft.sandbox.inspect({ sandbox: "db" })).sandbox!;
    await weft.sandbox.create({ name: "same", attachments: LAB, [list]: read[list] });
    await weft.sandbox.create({ name: "other", attachments: LAB, [list]: read.warnings });
    await weft.sandbox.update({ ...read, sandbox: "db", service: undefined, serviceWeight: undefined, [list]: [] });
    expect([await isOpen("same"), await isOpen("other"), await isOpen("db")]).toEqual([true, false, false]);
  });
});

describe("a domain", () => {
  const NAME = "shop.internal";
  const create = (domain: Partial<Domain>) => weft.service.create({ name: "shop", networks: LAB, domains: [{ name: NAME, ...domain }] });
  const update = async (domain: Partial<Domain>): Promise<Domain> =>
    (await weft.service.update({ service: "shop", domainAdd: [{ name: NAME, ...domain }] })).service!.domains[0]!;

  it.each([{ from: [] }, { passwords: {} }, { auth: "" }])("is refused with %j", async (empty) => {
    const [key] = Object.keys(empty);
    await expectRefusal(() => create(empty), `domains[0].${key} is empty`);
    await create({ from: ["192.0.2.7"] });
    await expectRefusal(() => update(empty), `domainAdd[0].${key} is empty`);
    expect(await update({ public: true })).toMatchObject({ from: [], public: true });
  });

  it.each(COPIES)("can be sent back as %s, but not without its last client", async (_, copy) => {
    const read = copy((await create({ from: ["192.0.2.7"] })).service!.domains[0]!);
    const send = (domain: Domain) => weft.service.update({ service: "shop", domainAdd: [domain] });
    expect((await send(read)).service!.domains[0]!.from).toEqual(["192.0.2.7/32"]);
    read.from.pop();
    await expectRefusal(() => send(read), "domainAdd[0].from is empty");
    expect((await weft.service.update({ service: "shop", domainRemove: [read] })).service!.domains).toEqual([]);
  });
});

describe("a service", () => {
  it.each(COPIES)("without restrictions can be created again from %s", async (_, copy) => {
    const { service } = await weft.service.create({ name: "shop", networks: LAB, domains: [{ name: "shop.internal" }] });
    await weft.service.remove({ service: "shop" });
    expect((await weft.service.create({ ...copy(service!), networks: LAB })).service!.domains).toEqual(service!.domains);
  });

  it("only loses its login with noAuth", async () => {
    await weft.service.create({ name: "login", networks: LAB });
    await weft.service.create({ name: "shop", networks: LAB, domains: [{ name: "shop.internal" }], auth: "http://login/" });
    await expectRefusal(() => weft.service.update({ service: "shop", auth: "" }), "write noAuth: true");
    await expectRefusal(() => weft.service.update({ service: "shop", auth: "http://login/", noAuth: true }), "can't be combined");
    expect((await weft.service.update({ service: "shop", noAuth: true })).service!.auth).toBe("");
  });

  it("loses the last client that may wake it", async () => {
    await weft.service.create({ name: "shop", networks: LAB, sleep: { afterMs: 60_000, wakeBy: ["192.0.2.7"] } });
    expect((await weft.service.update({ service: "shop", sleep: { wakeBy: [] } })).service!.sleep!.wakeBy).toEqual([]);
  });
});

it.each<[string, () => Promise<unknown>]>([
  ["attachments is empty", () => weft.sandbox.create({ attachments: [] })],
  ["publish[0].hostAddress is empty", () => weft.sandbox.create({ attachments: LAB, publish: [{ hostAddress: "", portFirst: 80 }] })],
  ["publishAdd[0].hostAddress is empty", () => weft.sandbox.update({ sandbox: "db", publishAdd: [{ hostAddress: "", portFirst: 80 }] })],
  ["networks is empty", () => weft.service.create({ name: "shop", networks: [] })],
  ["passwords is empty", () => weft.service.create({ name: "shop", passwords: {} })],
  ["auth is empty", () => weft.service.create({ name: "shop", auth: "" })],
  ["from is empty", () => weft.network.expose({ network: "lab", from: [] })],
  ["filters is empty", () => weft.network.prune({ filters: [] })],
  ["network is empty", () => weft.staticPeer.add({ address: "192.0.2.2", network: "" })],
  ["uses is 0", () => weft.cluster.createToken({ uses: 0 })],
  ["uses is 0.5", () => weft.cluster.createToken({ uses: 0.5 })],
  ["ttlS is 0", () => weft.cluster.createToken({ ttlS: "0" })],
  [
    "invalid egress",
    () => weft.network.create({ name: "other", options: { "weft.egress": "" } }).finally(() => api.controller.requests.pop()),
  ],
])("the library refuses a request whose %s", (words, call) => expectRefusal(call, words));

it("takes the ports of a response for those to withdraw", async () => {
  const { sandbox } = await weft.sandbox.update({ sandbox: "db", publishAdd: [{ portFirst: 80 }] });
  const publishRemove = sandbox!.ports.map(({ hostAddress, port }) => ({ hostAddress, portFirst: port }));
  expect((await weft.sandbox.update({ sandbox: "db", publishRemove })).sandbox!.ports).toEqual([]);
});

it("makes every client spell out that a network is exposed to all", async () => {
  const expose = (request: object) => api.client.call("network", "Expose", { network: "lab", ...request });
  await expose({ from: ["192.0.2.7"] });
  await expectRefusal(() => expose({ from: [] }), "from has no clients");
  await expectRefusal(() => expose({ from: ["192.0.2.7"], all: true }), "can't be combined");
  expect((await expose({ all: true })).network!.exposedTo).toEqual(["0.0.0.0/0"]);
});

describe("a policy", () => {
  const WEB = { sandboxes: { name: "web" } };
  const withRule = (rule: object) => ({ name: "p", subject: { name: "db" }, ingress: { rules: [rule] } });
  const byGrpc = (policy: object) => api.client.call("policy", "Apply", { network: "lab", policies: [policy] });
  const byLibrary = (policy: object) => weft.policy.apply({ network: "lab", policies: [policy] });
  const listed = async (): Promise<Policy> => (await weft.policy.list({ network: "lab" })).policies[0]!;

  it.each([
    ["a rule has no peers", withRule({ peers: [] })],
    ["a rule has no peers", { name: "p", subject: { name: "db" }, egress: { rules: [{}] } }],
    ["the selector in sandboxes is empty", withRule({ peers: [{ sandboxes: { name: "" } }] })],
    ["the selector in sandboxes is empty", withRule({ peers: [{ sandboxes: { name: undefined, labels: {} } }] })],
    ["the selector in networks is empty", withRule({ peers: [{ ...WEB, networks: { labels: {} } }] })],
    ["the selector in subject is empty", { ...withRule({ peers: [WEB] }), subject: { name: "" } }],
    ["has an empty key", withRule({ peers: [{ sandboxes: { expressions: [{ key: "", operator: "DoesNotExist" }] } }] })],
    ["empty peer", withRule({ peers: [{ prefix: "" }] })],
  ])("of any client is refused: %s", (words, policy) => expectRefusal(() => byGrpc(policy), words));

  it.each([
    { rule: { allPeers: true }, isAllowed: true },
    { rule: { peers: [{ sandboxes: { all: true } }] }, isAllowed: true },
    { rule: { peers: [{ networks: { all: true } }] }, isAllowed: true },
    { rule: { allPeers: true, peers: [WEB] }, isAllowed: false },
    { rule: { peers: [{ sandboxes: { all: true, name: "web" } }] }, isAllowed: false },
  ])("with the rule $rule admits a stranger: $isAllowed", async ({ rule, isAllowed }) => {
    await byLibrary(withRule(rule));
    expect(await reaches("stranger", "db")).toBe(isAllowed);
  });

  it.each(COPIES)("that 0.7.0 has stored with empty parts can be sent back as %s", async (_, copy) => {
    const everybody = { peers: [], ports: [] };
    const allSandboxes = { peers: [{ kind: "sandboxes", selector: {}, networks: {} }], ports: [] } as const;
    const stored = { name: "p", subject: {}, ingress: [everybody, allSandboxes], egress: [everybody] };
    await api.controller.policies.apply("lab", [stored], false);
    expect(await reaches("stranger", "db")).toBe(true);
    expect((await byLibrary(copy(await listed()))).outcomes).toMatchObject([{ outcome: "unchanged" }]);
    expect((await byGrpc(policyMessage(stored))).outcomes).toMatchObject([{ outcome: "unchanged" }]);
  });

  it.each(COPIES)("can't be sent back as %s without its last peer or port", async (_, copy) => {
    await byLibrary(withRule({ peers: [WEB], ports: [{ protocol: "tcp", first: 80, last: 80 }] }));
    for (const key of ["peers", "ports"] as const) {
      const read = copy(await listed());
      read.ingress!.rules[0]![key].pop();
      await expectRefusal(() => byLibrary(read), `policies[0].ingress.rules[0].${key} is empty`);
    }
  });

  it.each([
    { ingress: "[]", isAllowed: false },
    { ingress: "[{}]", isAllowed: true },
    { ingress: "[{ from: [], ports: [] }]", isAllowed: true },
    { ingress: "[{ from: [{ podSelector: {} }] }]", isAllowed: true },
    { ingress: "[{ from: [{ namespaceSelector: {} }] }]", isAllowed: true },
  ])("from a file of Kubernetes with the rules $ingress keeps its meaning", async ({ ingress, isAllowed }) => {
    const text = `{ apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: { name: p }, spec: { podSelector: {}, ingress: ${ingress} } }`;
    await byGrpc(policiesIn([["policy.yaml", Buffer.from(text)]], "lab").byNetwork.get("lab")![0]!);
    expect(await reaches("stranger", "db")).toBe(isAllowed);
  });
});
