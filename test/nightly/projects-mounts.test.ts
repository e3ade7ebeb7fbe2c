// Which mounts make a service a spare on a second stock host, and what `weft project data` says about them. Each copy's page is its host's
// name. projects-owners.test.ts has real databases.
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { listed, statusOf, warningsOf } from "../support/stock/stock-projects.ts";
import { CLUSTER, joinCluster, shopMachine, WAITING } from "../support/stock/stock-shop.ts";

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
  const file = (mode: string): string => `services:
  proxy:
    image: nginx
    volumes: ["./page.html:/www/index.html${mode}"]
    labels: { ${domain === null ? "" : `weft.domain: ${domain}`} }
  client: { image: busybox }
networks:
  default: ${CLUSTER}
`;
  const pageOnB = async (): Promise<string> => (await b.type(`docker exec ${name}-client-1 wget -qO- -T 2 http://proxy/`)).output;

  it("is a spare on the second host, and both the preview and the warning name the mount", async () => {
    for (const machine of [a, b]) {
      await machine.write(`${name}/compose.yaml`, file(""));
      await run(machine, "hostname > page.html");
      // In version 0.7.0, `weft project convert --cluster` wrote this for a service with a domain and data.
      if (domain !== null)
        await machine.write(`${name}/compose.override.yaml`, 'services: { proxy: { labels: { weft.copies: "false" } } }');
    }
    if (domain !== null) await lan.point(domain, a.address);
    await run(a, "docker compose up -d");
    await expect.poll(() => listed(b, name), WAITING).toMatch(/ proxy on a$/);
    await run(b, `weft project share ${name}`);
    const preview = await run(b, "weft project data");
    expect(preview).toMatch(/^proxy +\.\/page.html:\/www\/index.html +a +spare: clients use a's$/m);
    expect(preview).toContain("add `:ro`");

    await run(b, "docker compose up -d");
    await expect.poll(() => warningsOf(b), WAITING).toEqual(["second-copy"]);
    const { text, remedy } = (await statusOf(b)).find(({ code }) => code === "second-copy")!;
    expect(text).toContain("/www/index.html");
    expect(remedy).toContain(":ro");
    if (domain !== null) expect(remedy).toContain("compose.override.yaml");
    await expect.poll(pageOnB, WAITING).toBe("a");
    if (domain !== null) await expect.poll(() => pagesOf(domain), WAITING).toEqual(["a 200"]);
  });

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

it("previews an image's anonymous volume, and says if the image is missing", async () => {
  await b.write("cache/compose.yaml", `services: { store: { image: store } }\nnetworks: { default: ${CLUSTER} }\n`);
  const unknown = await b.must("cd cache && weft project data");
  expect(unknown).toMatch(/^store +\(unknown\) /m);
  expect(unknown).toContain("`docker compose pull store`");
  await b.must("docker create --name draft redis && docker commit -c 'VOLUME /data' draft store && docker rm draft");
  expect(await b.must("cd cache && weft project data")).toMatch(/^store +\(anonymous\):\/data +- +becomes the owner$/m);
});
