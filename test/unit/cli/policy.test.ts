// weft policy with fakes: what words and files mean. test/e2e/policies.test.ts tries what comes of it.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeEach, expect, it } from "vitest";
import { parse } from "yaml";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

let api: ServedApi;
const folder = mkdtempSync(join(tmpdir(), "weft-policy-"));
beforeEach(async () => {
  api = await serveApi();
  await api.controller.networks.create({ name: "shop", enableIpv6: true });
  const networks = [{ network: "shop" }];
  await api.controller.sandboxes.create({ name: "web", networks, labels: { app: "web", tier: "front" } });
  await api.controller.sandboxes.create({ name: "db", networks, labels: { app: "db" } });
});
afterEach(() => api.close());
afterAll(() => rmSync(folder, { recursive: true }));

const weft = (...argv: string[]) => cli(["policy", ...argv], { socketPath: api.socketPath });
const last = (): unknown => (api.controller.requests.at(-1) as unknown[])[1];
const peer = (selector: object): object => ({ kind: "sandboxes", selector });

it.each<[string[], object]>([
  [
    ["--from", "web", "--to", "db:5432"],
    {
      name: "web-to-db-5432",
      subject: { name: "db" },
      ingress: [{ peers: [peer({ name: "web" })], ports: [{ protocol: "any", first: 5432, last: 5432 }] }],
    },
  ],
  [
    ["--from", "app=web,tier=front", "--to", "app=db:53/udp", "--name", "dns"],
    {
      ...{ name: "dns", subject: { labels: { app: "db" } } },
      ingress: [
        {
          peers: [peer({ labels: { app: "web" } }), peer({ labels: { tier: "front" } })],
          ports: [{ protocol: "udp", first: 53, last: 53 }],
        },
      ],
    },
  ],
  [
    ["--from", "2001:db8::/32", "--to", "web"],
    {
      name: "2001-db8-32-to-web",
      subject: { name: "web" },
      ingress: [{ peers: [{ kind: "prefix", prefix: "2001:db8::/32", except: [] }], ports: [] }],
    },
  ],
  [
    ["--from", "web", "--to", "[2001:db8::1]:443,192.0.2.7"],
    {
      ...{ name: "web-to-2001-db8-1-443-192.0.2.7", subject: { name: "web" } },
      egress: [
        { peers: [{ kind: "prefix", prefix: "2001:db8::1/128", except: [] }], ports: [{ protocol: "any", first: 443, last: 443 }] },
        { peers: [{ kind: "prefix", prefix: "192.0.2.7/32", except: [] }], ports: [] },
      ],
    },
  ],
  [
    ["--from", "0.0.0.0/0,::/0", "--to", "web\n"],
    {
      ...{ name: "0.0.0.0-0-0-to-web", subject: { name: "web" } },
      ingress: [{ peers: ["0.0.0.0/0", "::/0"].map((prefix) => ({ kind: "prefix", prefix, except: [] })), ports: [] }],
    },
  ],
])("allow %j", async (argv, policy) => {
  const { code, stdout, stderr } = await weft("allow", "-y", "--network", "shop", ...argv);
  expect([code, stdout, stderr]).toEqual([0, `${(policy as { name: string }).name}\n`, ""]);
  expect(last()).toEqual([policy]);
});

it.each<[string[], RegExp]>([
  [["--from", "web", "--to", "db"], /--network shop/],
  [["--network", "shop", "--to", "db"], /both sides/],
  [["--network", "shop", "--from", "web", "--to", "db,cache"], /--to takes one sandbox/],
  [["--network", "shop", "--from", "192.0.2.1", "--to", "192.0.2.2"], /if --to is an address, --from must be one sandbox/],
  [["--network", "shop", "--from", "web", "--to", "db:0"], /port from 1 to 65535/],
  [["--network", "shop", "--from", "none", "--to", "db"], /use a sandbox/],
  [["--network", "shop", "--from", "any", "--to", "db"], /for all addresses, use 0\.0\.0\.0\/0,::\/0/],
  [["--network", "shop", "--from", "web", "--to", "All:80"], /for all addresses/],
  [["--network", "shop", "--from", "localhost", "--to", "db"], /--from "localhost": .*its gateway/],
  [["--network", "shop", "--from", "münchen/path", "--to", "db"], /use a sandbox/],
])("refuses allow %j", async (argv, reason) => {
  const { code, stderr } = await weft("allow", ...argv);
  expect([code > 0, stderr]).toEqual([true, expect.stringMatching(reason)]);
});

it("explains one connection at a time", async () => {
  expect(await weft("explain", "web", "db:5432,cache")).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/"db:5432,cache" is a list/),
  });
});

const FILE = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: db
  namespace: shop
spec:
  podSelector:
    matchLabels:
      app: db
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector: {matchExpressions: [{key: app, operator: Exists}]}
        - ipBlock: {cidr: 192.0.2.0/24}
      ports:
        - {protocol: UDP, port: 8000, endPort: 8010}
        - {}
`;
const POLICY = {
  ...{ name: "db", subject: { labels: { app: "db" } }, egress: [] },
  ingress: [
    {
      peers: [
        { kind: "sandboxes", selector: { expressions: [{ key: "app", operator: "Exists", values: [] }] }, networks: {} },
        { kind: "prefix", prefix: "192.0.2.0/24", except: [] },
      ],
      ports: [
        { protocol: "udp", first: 8000, last: 8010 },
        { protocol: "tcp", first: 0, last: 65535 },
      ],
    },
  ],
};

const TYPED_LIST = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicyList
metadata: {resourceVersion: ""}
items:
- ${FILE.replace(/^apiVersion.*\nkind.*\n/, "")
  .trimEnd()
  .replaceAll("\n", "\n  ")}
`;

/** As editors, Windows and kubectl save it. */
it.each<[string, string | Buffer]>([
  ["as it is", FILE],
  ["with a byte order mark and Windows' line ends", `\uFEFF${FILE.replaceAll("\n", "\r\n")}`],
  ["with the line ends of old Macs", FILE.replaceAll("\n", "\r")],
  ["between empty documents", `---\n---\n${FILE}---\n# nothing\n`],
  ["in a list", `apiVersion: v1\nkind: List\nitems:\n- ${FILE.trimEnd().replaceAll("\n", "\n  ")}\n`],
  ["in a list of one kind, whose items don't repeat it", TYPED_LIST],
  ["with merge keys", FILE.replace("      app: db\n", "      <<: &own {app: db}\n")],
  [
    "with what the API server adds",
    `${FILE.replace("  name: db\n", "  name: db\n  uid: 1\n  creationTimestamp: 2026-01-01T00:00:00Z\n")}status: {}\n`,
  ],
])("reads a file %s", async (_, text) => {
  const path = join(folder, "policy.yaml");
  writeFileSync(path, text);
  expect(await weft("apply", "-f", path)).toMatchObject({ code: 0, stdout: "policy db created\n" });
  expect(last()).toEqual([POLICY]);
});

it("refuses a file in UTF-16, as PowerShell's > writes it, by its name", async () => {
  const path = join(folder, "policy.yaml");
  writeFileSync(path, Buffer.from(`\uFEFF${FILE}`, "utf16le"));
  expect(await weft("apply", "-f", path)).toMatchObject({ code: 2, stderr: expect.stringContaining(`${path}: it is not UTF-8`) });
});

const OTHERS =
  "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}\n---\napiVersion: v1\nkind: ServiceList\nitems: [{metadata: {name: web}}]\n";

it("leaves out what is no policy, and says so", async () => {
  const path = join(folder, "shop.yaml");
  writeFileSync(path, `${OTHERS}---\n${FILE}`);
  const stderr = ["Namespace shop", "Service web"].map((what) => `weft: ${path}: ${what} is skipped, because it isn't a policy\n`).join("");
  expect(await weft("apply", "-f", path)).toMatchObject({ code: 0, stdout: "policy db created\n", stderr });
  expect(last()).toEqual([POLICY]);
});

it("says which rules a file's policyTypes leaves out", async () => {
  const path = join(folder, "types.yaml");
  writeFileSync(path, FILE.replace("[Ingress, Egress]", "[Egress]").replace("name: db", "name: types"));
  const stderr = `weft: ${path}: types has rules for ingress that have no effect, because policyTypes doesn't include them\n`;
  expect(await weft("apply", "-f", path)).toMatchObject({ code: 0, stdout: "policy types created\n", stderr });
});

it("reads the files of a folder that kubectl would read", async () => {
  const path = join(folder, "policies");
  mkdirSync(join(path, "older.yaml"), { recursive: true });
  expect(await weft("apply", "-f", path)).toMatchObject({ code: 2, stderr: expect.stringMatching(/no \.yaml, \.yml or \.json file/) });
  writeFileSync(join(path, "b.yaml"), FILE);
  writeFileSync(join(path, "a.json"), JSON.stringify(parse(FILE.replace("name: db", "name: first"))));
  writeFileSync(join(path, "notes.txt"), "no policy");
  expect(await weft("apply", "-f", path)).toMatchObject({ code: 0, stdout: "policy first created\npolicy db created\n" });
  expect(last()).toEqual([{ ...POLICY, name: "first" }, POLICY]);
});

it.each<[string, string, RegExp]>([
  ["nothing but other kinds", OTHERS, /no policy found/],
  ["a mistyped kind", FILE.replace("NetworkPolicy", "NetworkPolcy"), /kind: .*Use a NetworkPolicy/],
  [
    "another program's policy",
    FILE.replace("kind: ", "kind: Cilium").replace("networking.k8s.io/v1", "cilium.io/v2"),
    /apiVersion: .*Use a/,
  ],
  [
    "rules beside spec",
    FILE.replace("  policyTypes:", "policyTypes:").replace(/ {2}ingress:[\s\S]*$/, ""),
    /Indent policyTypes so that it is inside spec/,
  ],
  ["rules in metadata", FILE.replace("spec:\n", "  ingress: []\nspec:\n"), /Indent ingress/],
  ["an unknown anchor", FILE.replace("app: db", "app: *own"), /own/],
  ["a mistyped field", FILE.replace("ports:", "port:"), /spec\.ingress\[0\]: .*"port"/],
  ["a port in quotes", FILE.replace("port: 8000", 'port: "8000"'), /port "8000" is a string: write it without quotes/],
  ["a port's name", FILE.replace("port: 8000", "port: http"), /port "http" is a name, .* use the number/],
  ["an empty peer", FILE.replace("ipBlock: {cidr: 192.0.2.0/24}", "{}"), /a peer selects nothing/],
  ["a range that ends before it begins", FILE.replace("endPort: 8010", "endPort: 7000"), /endPort 7000 is lower than port 8000/],
  ["no namespace", FILE.replace("  namespace: shop\n", ""), /db has no namespace/],
  ["nothing", "# later\n", /no policy found/],
])("refuses a file with %s", async (_, text, reason) => {
  const path = join(folder, "wrong.yaml");
  writeFileSync(path, text);
  const before = api.controller.requests.length;
  expect(await weft("apply", "-f", path)).toMatchObject({ stderr: expect.stringMatching(reason) });
  expect(api.controller.requests.length).toBe(before);
});

it("shows policies in words", async () => {
  const path = join(folder, "shown.yaml");
  writeFileSync(path, FILE);
  await weft("apply", "-f", path);
  const row = (await weft("ls")).stdout
    .split("\n")
    .find((line) => / db /.test(line))
    ?.replace(/(?<= db) +/, "  ");
  expect(row).toBe("shop     db  app=db  app of all networks and 192.0.2.0/24 at 8000-8010/udp and all ports/tcp  nobody    db");
});

it("closes egress for rules only, as the API server does where a file doesn't say", async () => {
  const path = join(folder, "defaults.yaml");
  writeFileSync(path, FILE.replace("  policyTypes: [Ingress, Egress]\n", "  egress: []\n").replace("name: db", "name: defaults"));
  expect(await weft("apply", "-f", path)).toMatchObject({ code: 0 });
  const { egress: _, ...ingressOnly } = POLICY;
  expect(last()).toEqual([{ ...ingressOnly, name: "defaults" }]);
});

it("says that a policy doesn't restrict a teammate, whether they are connected or not", async () => {
  const stderr = async (from: string): Promise<string> =>
    (await weft("allow", "-y", "--network", "shop", "--from", from, "--to", "db:5432")).stderr;
  const warning =
    "this policy doesn't restrict anna, but who may reach db. To restrict anna, replace their grant: `weft grant anna --network shop --to db:5432 --key FILE`\n";
  expect(await stderr("anna")).toContain(`nothing on network shop is called anna now. If that is a teammate, ${warning}`);
  expect(await stderr("weft.laptop=anna")).toContain(`warning: ${warning}`);
  await api.controller.sandboxes.create({ name: "anna-3f2a", networks: [{ network: "shop", aliases: ["anna"] }] });
  expect(await stderr("anna")).toBe(`weft: warning: ${warning}`);
  expect(await stderr("door")).toBe("weft: warning: policy door-to-db-5432 refers to sandboxes that don't exist yet\n");
});

// Each of these also has a mistake, which the parser would report first.
const MISTAKE = "a: [\n";
const sized = (mib: number): string => MISTAKE.padEnd(mib * 1024 * 1024, "\n");
const documents = (count: number): string => `---\n${MISTAKE}`.repeat(count);

it.each<[string, string[], string]>([
  ["a large file", [sized(4.01)], "0.yaml has more than 4 MiB"],
  ["a folder of large files", [sized(3), sized(3), ""], "1.yaml and the files before it have more than 4 MiB"],
  ["many documents", [documents(5001)], "0.yaml has more than 5000 documents"],
  ["a folder with many documents", [documents(2500), documents(2501)], "1.yaml and the files before it have more than 5000 documents"],
])("refuses %s before it parses anything", async (name, texts, message) => {
  const path = join(folder, name);
  mkdirSync(path);
  for (const [at, text] of texts.entries()) writeFileSync(join(path, `${at}.yaml`), text);
  const { code, stderr } = await weft("apply", "-f", texts.length === 1 ? join(path, "0.yaml") : path);
  expect([code, stderr]).toEqual([2, expect.stringContaining(`${message}, which is the limit for one command: apply the policies in`)]);
});

it("reads as many documents as the limit allows", async () => {
  const typed = `---\n${FILE}${"---\n".repeat(4999)}`;
  expect(await cli(["policy", "apply", "-f", "-"], { socketPath: api.socketPath, typed })).toMatchObject({ code: 0 });
});
