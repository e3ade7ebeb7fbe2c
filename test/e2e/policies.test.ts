// Who may talk to whom on a network: `weft policy`, tried by programs in sandboxes of one host.
// @needs namespaces
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { CLIENT, SERVER } from "../support/traffic/echo-programs.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;
let folder: string;

beforeAll(async () => {
  let outside: Host;
  [host, outside] = [await lab.host("h"), await lab.host("out")];
  await lab.wire([host, "eth0", "10.99.0.1/24"], [outside, "eth0", "10.99.0.2/24"]);
  await outside.ip("address add 10.99.0.3/24 dev eth0");
  for (const port of [443, 80]) await lab.background(outside, ["python3", "-c", SERVER, String(port)]).until(/serving/);
  folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-policies-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "--subnet", "10.86.0.0/24", "--ipv6", "--subnet", "fd86::/64", "shop");
  await daemon.must("run", "-d", "--name", "db", "--network", "shop", "--label", "app=db", "--", "python3", "-c", SERVER, "5432");
  await eventually("db serves", async () => (await daemon.must("logs", "db")).includes("serving"));
  await daemon.must("sandbox", "create", "--network", "shop", "--label", "app=web", "web");
  await daemon.must("sandbox", "create", "--network", "shop", "blog");
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

const ask = async (sandbox: string, ...places: string[]): Promise<string[]> =>
  (await daemon.must("exec", sandbox, "--", "python3", "-c", CLIENT, ...places)).trimEnd().split("\n");
const apply = async (text: string): Promise<string> => {
  const file = join(folder, "policy.yaml");
  writeFileSync(file, text);
  return await daemon.must("policy", "apply", "--network", "shop", "-f", file);
};
const REFUSED = "[Errno 113] No route to host";
/** The server has IPv4 only, and says so by IPv6. */
const NOBODY_SERVES = "[Errno 111] Connection refused";
const REFUSED_IPV6 = "[Errno 13] Permission denied";

test("a sandbox accepts whom a policy names, and nobody else", async () => {
  expect(await ask("blog", "db:5432")).toEqual(["yes"]);
  const allow = ["policy", "allow", "--network", "shop", "--from", "web", "--to", "db:5432"];
  const asked = await daemon.cli(allow);
  expect([asked.code, asked.stdout]).toEqual([1, expect.stringContaining("db will stop accepting traffic from blog\nAre you sure")]);
  expect(await ask("blog", "db:5432")).toEqual(["yes"]);
  expect(await daemon.must(...allow, "-y")).toBe("web-to-db-5432");
  const byIpv6 = `${(await daemon.json("inspect", "db"))[0].NetworkSettings.Networks.shop.GlobalIPv6Address}:5432`;
  expect(await ask("web", "db:5432", byIpv6, "db:22")).toEqual(["yes", NOBODY_SERVES, REFUSED]);
  expect(await ask("blog", "db:5432", byIpv6)).toEqual([REFUSED, REFUSED_IPV6]);
  // The other way is open, and so are others among themselves.
  expect(await ask("db", "web:1")).toEqual([NOBODY_SERVES]);
  expect(await ask("blog", "web:1")).toEqual([NOBODY_SERVES]);
});

test("it says why", async () => {
  expect(await daemon.must("policy", "explain", "web", "db:5432")).toBe(
    "allowed on network shop\n  db accepts web (policy web-to-db-5432)",
  );
  const refused = await daemon.cli(["policy", "explain", "blog", "db:5432"]);
  expect([refused.code, refused.stdout]).toEqual([1, "refused on network shop\n  db refuses blog (policy web-to-db-5432)\n"]);
  expect(await daemon.must("policy", "explain", "db", "blog")).toBe("allowed on network shop: nothing limits either of them");
  expect(await daemon.must("policy", "ls")).toMatch(/^shop +web-to-db-5432 +db +web at 5432 +- +db$/m);
});

test("it says the same of --egress", async () => {
  await daemon.must("sandbox", "create", "--network", "shop", "--egress", "github.com:443", "agent");
  expect(await daemon.must("policy", "explain", "agent", "github.com:443")).toBe(
    "allowed on network shop\n  agent may send to github.com:443 (--egress)",
  );
  for (const place of ["github.com:22", "example.org", "db:5432", "10.99.0.2:443"])
    expect((await daemon.cli(["policy", "explain", "agent", place])).stdout).toContain(`agent may not send to ${place} (--egress)`);
  await daemon.must("rm", "agent");
});

test("what it refuses is listed by its name", async () => {
  expect(await daemon.must("trace", "blog", "db")).toMatch(/ drop +ingress-denied: .* \(policy web-to-db-5432 of db\)$/m);
  const { Callers } = await daemon.json("drops", "db");
  const known = Callers.map(({ Holder, Port, By }: Record<string, string>) => [Holder, Port, By]);
  expect(known).toContainEqual(["sandbox blog", "5432", "policy web-to-db-5432"]);
  expect(known).toContainEqual(["sandbox web", "22", "policy web-to-db-5432"]);
});

test("closed sandboxes stay closed while the daemon is killed, and open when the policy goes", async () => {
  await daemon.killWeft();
  await daemon.start();
  expect([await ask("blog", "db:5432"), await ask("web", "db:5432")]).toEqual([[REFUSED], ["yes"]]);
  await daemon.must("policy", "rm", "web-to-db-5432");
  expect(await ask("blog", "db:5432")).toEqual(["yes"]);
  expect(await daemon.json("policy", "ls")).toEqual([]);
});

const BY_LABEL = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress:
  - from: [{podSelector: {matchLabels: {app: web}}}]
    ports: [{port: 5432}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [web]}]}
  policyTypes: [Egress]
  egress:
  - to: [{podSelector: {}}]
  - to: [{ipBlock: {cidr: 10.99.0.0/24, except: [10.99.0.3/32]}}]
    ports: [{port: 443}]
`;

test("Kubernetes' files count by labels, for sandboxes that come later too", async () => {
  expect(await apply(BY_LABEL)).toBe("policy db created\npolicy web created");
  expect(await apply(BY_LABEL)).toBe("policy db unchanged\npolicy web unchanged");
  await daemon.must("sandbox", "create", "--network", "shop", "--label", "app=web", "web2");
  expect(await Promise.all(["web", "web2", "blog"].map((name) => ask(name, "db:5432")))).toEqual([["yes"], ["yes"], [REFUSED]]);
  expect(await ask("web", "10.99.0.2:443", "10.99.0.2:80", "10.99.0.3:443")).toEqual(["yes", REFUSED, REFUSED]);
  expect(await ask("blog", "10.99.0.2:80")).toEqual(["yes"]);
  expect(await apply(BY_LABEL.replace("port: 5432", "port: 22"))).toBe("policy db configured\npolicy web unchanged");
  expect(await ask("web", "db:5432")).toEqual([REFUSED]);
  expect(await apply(BY_LABEL)).toBe("policy db configured\npolicy web unchanged");
});

test("an address counts for whoever has it", async () => {
  const { IPAddress } = (await daemon.json("inspect", "web2"))[0].NetworkSettings.Networks.shop;
  await daemon.must("rm", "web2");
  await daemon.must("sandbox", "create", "--network", `shop,ip=${IPAddress}`, "heir");
  expect(await ask("heir", "db:5432")).toEqual([REFUSED]);
});

test("what can't be meant changes nothing", async () => {
  const before = await daemon.json("policy", "ls");
  for (const [argv, reason] of [
    [
      ["allow", "--network", "shop", "--from", "web", "--to", "github.com:443"],
      /--to "github.com:443": a policy can only have sandboxes.*--egress/,
    ],
    [["allow", "--network", "shop", "--from", "web:1", "--to", "db"], /--from "web:1": the port belongs to --to/],
    [["allow", "--network", "nowhere", "--from", "web", "--to", "db"], /network nowhere not found/],
    [["allow", "--network", "host", "--from", "web", "--to", "db"], /network host can't have policies/],
    [["rm", "missing"], /no policy has the name missing/],
    [["explain", "web", "nobody"], /no network has a sandbox or service nobody/],
    [["apply", "--network", "shop", "-f", join(folder, "none.yaml")], /none.yaml can't be read/],
  ] as const) {
    const { code, stderr } = await daemon.cli(["policy", ...argv]);
    expect([argv, code, stderr]).toEqual([argv, expect.toSatisfy((one: number) => one > 0), expect.stringMatching(reason)]);
  }
  for (const [text, reason] of [
    [BY_LABEL.replace("podSelector: {matchLabels: {app: db}}", "podSelektor: {}"), /policy.yaml: document 1: spec: .*podSelektor/],
    [BY_LABEL.replace("port: 443", "port: https"), /port "https" is a name/],
    [BY_LABEL.replace("10.99.0.3/32", "10.98.0.3/32"), /10.98.0.3\/32 isn't within 10.99.0.0\/24/],
    ["a: [", /policy.yaml: /],
  ] as const)
    await expect(apply(text)).rejects.toThrow(reason);
  expect(await daemon.json("policy", "ls")).toEqual(before);
});
