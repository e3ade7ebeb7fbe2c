// What the words of `--egress` and `--ingress` mean, as people write them.
import { describe, expect, it } from "vitest";
import { listWords } from "../../../src/base/text.ts";
import type { NewPolicy } from "../../../src/controller/types.ts";
import { readEgress, readIngress, requestedWords } from "../../../src/policy/words.ts";
import { startController } from "../../support/fakes/controller.ts";

describe("a list in one text", () => {
  it.each([
    ["github.com, pypi.org", ["github.com", "pypi.org"]],
    ["github.com\npypi.org\n", ["github.com", "pypi.org"]],
    ["\r\n github.com,\r\n\r\n pypi.org,\r\n", ["github.com", "pypi.org"]],
    ["# code, and packages\ngithub.com, # and its API\npypi.org", ["github.com", "pypi.org"]],
    ["", [""]],
    ["a,,b", ["a", "", "b"]],
  ])("%j", (text, words) => {
    expect(listWords(text)).toEqual(words);
  });
});

const LISTS = ["egress", "ingress"] as const;

describe.each(LISTS)("%s", (list) => {
  const read = list === "egress" ? readEgress : readIngress;

  it.each([
    ["web\ndb:5432", ["web", "db:5432"]],
    ["web\r\ndb", ["web", "db"]],
    ["web, db", ["web", "db"]],
    ["web, db,", ["web", "db"]],
    ["web,,db", ["web", "db"]],
    ["none,", ["none"]],
    ["web:80 db\t10.0.0.0/8;cache", ["web:80", "db", "10.0.0.0/8", "cache"]],
    ["- web:80\n- 'db'\n- \"cache\" # a comment", ["web:80", "db", "cache"]],
    ["db:5432/TCP, [2001:db8::1]:53-54/Udp", ["db:5432/tcp", "[2001:db8::1]:53-54/udp"]],
    ["https://web, HTTP://db/, https://web:8443/", ["web:443", "db:80", "web:8443"]],
    ["https://[2001:db8::1]", ["[2001:db8::1]:443"]],
    ["Internet", ["internet"]],
    ["INTERNET:443", ["internet:443"]],
    ["None", ["none"]],
    [" 2001:db8::/32 ", ["2001:db8::/32"]],
  ])("takes %j", (given, words) => {
    expect(requestedWords(list, [given])).toEqual(words);
    // What an earlier version has stored means the same.
    expect(read([given])).toEqual(read(words));
  });

  it.each([
    ["any", /use internet/],
    ["all:443", /omit the allowlist/],
    ["*", /use internet/],
    ["0.0.0.0", /use internet/],
    ["[::]:80", /use internet/],
    ["localhost:11434", /its gateway/],
    ["host-gateway", /its gateway/],
    ["127.0.0.1:80", /its gateway/],
    ["[::1]:80", /its gateway/],
    ["198.51.100.1-9", /as subnets/],
    ["198.51.100.1-198.51.100.9:80", /as subnets/],
    ["2001:db8::1-2001:db8::9", /as subnets/],
    ["db 5432", /^invalid/],
    ["db:53 udp", /^invalid/],
    [" , ", /^invalid/],
    ["https://web/admin", /can't restrict paths/],
    ["https://ann@web", /can't restrict paths or users/],
    ["münchen/path", /^invalid/],
    ["nobody@münchen", /^invalid/],
    ["münchen%2e", /^invalid/],
    ["", /^invalid/],
    ["none\nweb", /can't be combined with web/],
  ])("refuses %j", (word, reason) => {
    expect(() => requestedWords(list, [word])).toThrow(reason);
  });
});

it.each(LISTS)("%s takes the words that its refusals give as examples", (list) => {
  const refusal = (mistake: string): string => {
    try {
      requestedWords(list, [mistake]);
      return "";
    } catch (error) {
      return (error as Error).message.replace(/^.*?": /, "");
    }
  };
  for (const mistake of ["?", "192.0.2.1-9", "any"]) {
    const words = refusal(mistake).split(/[\s()]+/);
    const examples = words.map((word) => word.replace(/[,.]$/, "")).filter((word) => /[.:/]|^(?:internet|none)$/.test(word));
    expect(examples.length).toBeGreaterThan(0);
    for (const word of examples) expect(requestedWords(list, [word])).toEqual([word]);
  }
});

it("a name in other letters is the one that DNS knows", () => {
  expect(readEgress(requestedWords("egress", ["MÜNCHEN.de:443"]))).toMatchObject([{ name: "xn--mnchen-3ya.de", first: 443 }]);
});

it("networks and sandboxes store their lists in words that hosts of earlier versions read alike", async () => {
  const { controller } = await startController();
  const options = { "weft.egress": "github.com\npypi.org\n", "weft.ingress": "Internet:443" };
  const { options: stored } = await controller.networks.create({ name: "lab", options });
  expect(stored).toEqual({ "weft.egress": "github.com,pypi.org", "weft.ingress": "internet:443" });
  const { sandbox } = await controller.sandboxes.create({ name: "a", networks: [{ network: "lab" }], egress: ["github.com\npypi.org"] });
  expect(sandbox.egress).toEqual(["github.com", "pypi.org"]);
  await expect(controller.networks.create({ name: "open", options: { "weft.egress": "any" } })).rejects.toThrow(/omit the allowlist/);
  await expect(controller.sandboxes.update("a", { ingress: ["localhost"] })).rejects.toThrow(/its gateway/);
});

describe("a name in a list", () => {
  it("leads to the sandbox that has it, in capitals or not", async () => {
    const { controller, datapath } = await startController();
    await controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
    const create = (name: string, lists: object = {}) => controller.sandboxes.create({ name, networks: [{ network: "lab" }], ...lists });
    const web = await create("Web");
    const db = await create("db", { ingress: ["WEB:5432"] });
    expect(db.discarded).toEqual([]);
    const address = web.endpoints[0]!.endpoint.ipv4!.replace("/24", "/32");
    expect(datapath.all("rules")).toContainEqual(expect.objectContaining({ prefix: address, first: 5432 }));
    const policy = {
      name: "one",
      subject: { name: "DB" },
      ingress: [{ peers: [{ kind: "sandboxes", selector: { name: "web" } }], ports: [] }],
    };
    expect(await controller.policies.apply("lab", [policy as NewPolicy], false)).toMatchObject({ warnings: [] });
    expect(controller.policies.explain({ from: "web", to: "DB", port: { protocol: "tcp", number: 5432 } })).toMatchObject({
      isAllowed: true,
    });
  });

  it("of a service is explained by the VIP for the client, as for a door, and by the member for the server", async () => {
    const { controller } = await startController();
    const networks = [{ network: "lab" }];
    await controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
    await controller.services.create({ name: "web", networks: [{ network: "lab", ipv4: "10.1.0.100" }] });
    await controller.sandboxes.create({ name: "web-1", networks, service: "web", ingress: ["proxy", "direct"] });
    const lists = { proxy: "10.1.0.100:80", stranger: "10.1.0.100:80", direct: "web-1:80" };
    for (const [name, word] of Object.entries(lists)) await controller.sandboxes.create({ name, networks, egress: [word] });
    const refusals = (from: string, to: string, number = 80): string[] =>
      controller.policies.explain({ from, to, port: { protocol: "tcp", number } }).steps.flatMap((one) => (one.isAllowed ? [] : one.by));
    expect([refusals("proxy", "web"), refusals("direct", "web-1")]).toEqual([[], []]);
    for (const refused of [refusals("proxy", "web", 81), refusals("proxy", "web-1"), refusals("direct", "web")])
      expect(refused).toEqual(["--egress"]);
    expect([refusals("stranger", "web"), refusals("stranger", "10.1.0.100")]).toEqual([["--ingress"], ["--ingress"]]);
    expect(refusals("proxy", "10.1.0.100")).toEqual([]);
  });

  it("that nobody has is told when it is given", async () => {
    const { controller } = await startController();
    await controller.networks.create({ name: "lab" });
    await controller.services.create({ name: "shop", networks: [{ network: "lab" }] });
    const extraHosts = [{ name: "nas", address: "192.0.2.7" }];
    const networks = [{ network: "lab", links: [{ sandbox: "db", alias: "store" }] }];
    const lists = { egress: ["nas,store,shop,box,wbe:80", "github.com", "*.lab"], ingress: ["wbe", "192.0.2.1"] };
    const { discarded } = await controller.sandboxes.create({ name: "box", networks, extraHosts, ...lists });
    const link = 'link "db": no sandbox or service on the networks of box has this name yet';
    const unknown = (list: string, name: string): string =>
      `${list} "${name}": no sandbox or service on the networks of box has this name yet`;
    expect(discarded).toEqual([unknown("egress", "wbe"), unknown("ingress", "wbe"), link]);
    expect((await controller.sandboxes.update("box", { egress: ["dbb"] })).discarded).toEqual([
      unknown("egress", "dbb"),
      unknown("ingress", "wbe"),
      link,
    ]);
    await controller.sandboxes.create({ name: "db", networks: [{ network: "lab" }] });
    expect((await controller.sandboxes.update("box", { egress: ["box"], ingress: null })).discarded).toEqual([]);
  });
});
