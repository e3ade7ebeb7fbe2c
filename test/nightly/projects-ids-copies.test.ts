// What people copy to a second stock host: a proxy with its configuration, a project as staging, and another project with the same name.
// Each copy's page is its host's name. projects-ids.test.ts has real databases.
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { expectRemedy } from "../support/diagnostics.ts";
import { Lab } from "../support/hosts.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { listed, networkWithId, statusOf, warningsOf } from "../support/stock/stock-projects.ts";
import { joinCluster, shopMachine, WAITING } from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 600_000 });

const lab = new Lab();
let lan: StockLan;
let a: StockMachine;
let b: StockMachine;

/** The front door takes turns, so a few visitors reach each copy that answers. */
async function pagesOf(domain: string): Promise<string[]> {
  const pages = new Set<string>();
  for (let visitor = 0; visitor < 6; visitor++) pages.add(await lan.visit(`https://${domain}/`));
  return [...pages].sort();
}

beforeAll(async () => {
  lan = await StockLan.start(lab);
  [a, b] = await Promise.all([shopMachine(lan, "a"), shopMachine(lan, "b")]);
  await a.must("sudo weft cluster init");
  await joinCluster(a, b, "--deploy");
});
afterAll(() => lab.dispose());

describe.each([
  { name: "edge", domain: "edge.example.com" },
  { name: "inner", domain: null },
])("the proxy of $name, whose configuration is mounted without :ro", ({ name, domain }) => {
  const run = (machine: StockMachine, line: string): Promise<string> => machine.must(`cd ${name} && ${line}`);
  const file = (mode: string, label = ""): string => `services:
  proxy:
    image: nginx
    volumes: ["./page.html:/www/index.html${mode}"]
    labels: { ${domain === null ? "" : `weft.domain: ${domain}, `}${label} }
  client: { image: busybox }
networks:
  default: ${networkWithId(name)}
`;
  const pageOnB = async (): Promise<string> => (await b.type(`docker exec ${name}-client-1 wget -qO- -T 2 http://proxy/`)).output;

  it("is a spare on the second host, and both the preview and the warning name the mount", async () => {
    for (const machine of [a, b]) {
      await machine.write(`${name}/compose.yaml`, file(""));
      await run(machine, "hostname > page.html");
      // `weft project convert --cluster` writes this for a service with a domain and data.
      if (domain !== null)
        await machine.write(`${name}/compose.override.yaml`, 'services: { proxy: { labels: { weft.copies: "false" } } }');
    }
    if (domain !== null) await lan.point(domain, a.address);
    await run(a, "docker compose up -d");
    await expect.poll(() => listed(b, name), WAITING).toMatch(/ proxy on a$/);
    const preview = await run(b, "weft project data");
    expect(preview).toMatch(/^proxy +\.\/page.html:\/www\/index.html +a +spare: clients use a's$/m);
    expect(preview).toContain("add `:ro`");

    await run(b, "docker compose up -d");
    await expect.poll(() => warningsOf(b), WAITING).toEqual(["second-copy"]);
    const { text, remedy } = (await statusOf(b)).find(({ code }) => code === "second-copy")!;
    expect(text).toContain("/www/index.html");
    expect(remedy).toContain(":ro");
    await expect.poll(pageOnB, WAITING).toBe("a");
    if (domain !== null) await expect.poll(() => pagesOf(domain), WAITING).toEqual(["a 200"]);
  });

  if (domain !== null) {
    it("has a label that the override hides, and both files are named", async () => {
      await b.write(`${name}/compose.yaml`, file("", 'weft.copies: "true"'));
      const preview = await run(b, "weft project data");
      expect(preview).toContain('proxy has weft.copies: "false", from compose.override.yaml.');
      expect(preview).toContain('"true" of proxy in compose.yaml has no effect, because "false" in compose.override.yaml hides it');
      expect(await b.must("weft status")).toContain("compose.override.yaml");
    });
  }

  it("answers on both hosts with :ro alone", async () => {
    for (const machine of [a, b]) await machine.write(`${name}/compose.yaml`, file(":ro"));
    await run(a, "docker compose up -d");
    await expect.poll(() => run(b, "weft project data"), WAITING).toMatch(/^proxy +- .* answers; has no data$/m);
    await run(b, "docker compose up -d");
    await expect.poll(pageOnB, WAITING).toBe("b");
    if (domain !== null) await expect.poll(() => pagesOf(domain), WAITING).toEqual(["a 200", "b 200"]);
    for (const machine of [a, b]) await expect.poll(() => warningsOf(machine), WAITING).toEqual([]);
  });
});

describe("a project with a database", () => {
  const file = (id: string, domain?: string): string => `services:
  web: { image: nginx, labels: { ${domain === undefined ? "" : `weft.domain: ${domain}`} } }
  db: { image: postgres, volumes: ["data:/www"] }
networks:
  default: ${networkWithId(id)}
volumes:
  data:
`;
  const databaseOf = async (machine: StockMachine, project: string): Promise<string> =>
    (await machine.type(`docker exec ${project}-web-1 wget -qO- -T 2 http://db:5432/`)).output;

  async function start(machine: StockMachine, project: string): Promise<void> {
    await machine.must(`cd ${project} && docker compose up -d && hostname | docker exec -i ${project}-db-1 tee /www/index.html`);
  }

  it("gets one warning as a staging copy with the same id, whose advice keeps its volumes", async () => {
    await lan.point("shop.example.com", a.address);
    await lan.point("staging.example.com", b.address);
    await a.write("shop/compose.yaml", file("k3v9", "shop.example.com"));
    await start(a, "shop");
    await expect.poll(() => listed(b, "shop"), WAITING).toMatch(/ db on a$/);
    await b.write("shop/compose.yaml", file("k3v9", "staging.example.com"));
    const preview = await b.must("cd shop && weft project data");
    expect(preview).toContain("weft project separate shop");
    expect(preview).toMatch(/^db .* only answers on this host$/m);

    await start(b, "shop");
    await expect.poll(() => databaseOf(b, "shop"), WAITING).toBe("b");
    await expect.poll(() => warningsOf(b), WAITING).toEqual(["project-waiting"]);
    await expectRemedy(
      "project-waiting",
      () => statusOf(b),
      ({ steps }) => b.must(steps.find(({ text }) => text.includes("separate"))!.text),
    );
    await expect.poll(() => lan.visit("https://staging.example.com/"), WAITING).toBe("hello 200");
    await expect.poll(() => lan.visit("https://shop.example.com/"), WAITING).toBe("hello 200");
    await b.must("cd shop && docker compose down && docker compose up -d");
    await expect.poll(() => databaseOf(b, "shop"), WAITING).toBe("b");
    expect(await databaseOf(a, "shop")).toBe("a");
    for (const machine of [a, b]) await expect.poll(() => warningsOf(machine), WAITING).toEqual([]);
  });

  it("is another project with another id, and never uses the first one's data", async () => {
    await a.write("wiki/compose.yaml", file("first"));
    await start(a, "wiki");
    await expect.poll(() => listed(b, "wiki"), WAITING).toMatch(/ db on a$/);
    await b.write("wiki/compose.yaml", file("second"));
    const preview = JSON.parse(await b.must("cd wiki && weft project data --format json"));
    expect(preview).toMatchObject({ Id: "second", ClusterId: "first", Membership: "other" });

    await start(b, "wiki");
    await expect.poll(() => databaseOf(b, "wiki"), WAITING).toBe("b");
    expect((await b.type("weft project share wiki")).code).toBe(1);
    await b.must("cd wiki && docker compose rm -sf db");
    expect(await databaseOf(b, "wiki")).toMatch(/^wget: /);
    expect(await databaseOf(a, "wiki")).toBe("a");
    for (const machine of [a, b]) expect(await warningsOf(machine)).toEqual([]);
  });
});

it("previews an image's anonymous volume, and says if the image is missing", async () => {
  await b.write("cache/compose.yaml", `services: { store: { image: store } }\nnetworks: { default: ${networkWithId("cache")} }\n`);
  const unknown = await b.must("cd cache && weft project data");
  expect(unknown).toMatch(/^store +\(unknown\) /m);
  expect(unknown).toContain("`docker compose pull store`");
  await b.must("docker create --name draft redis && docker commit -c 'VOLUME /data' draft store && docker rm draft");
  expect(await b.must("cd cache && weft project data")).toMatch(/^store +\(anonymous\):\/data +- +becomes the owner$/m);
});
