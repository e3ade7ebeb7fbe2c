// Other stock hosts start a project that the cluster already has: a second server, a staging copy, a laptop and podman. The database is a
// file of rows in a volume, and each row must end up in the right one. Each test continues where the last one ended.
//
//   a: the manager, which starts each project first     b, c: workers that may deploy     laptop: a worker that may not
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { expectRemedy } from "../support/diagnostics.ts";
import { Lab } from "../support/hosts.ts";
import { importImages } from "../support/stock/stock-images.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { listed, statusOf, warningsOf } from "../support/stock/stock-projects.ts";
import { HOST_ONLY, joinCluster, shopMachine, WAITING } from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 900_000 });

/** A CGI program, which answers with the row once it is stored. */
const ADD = `#!/bin/sh\necho "$QUERY_STRING" >> /data/rows && printf '\\r\\n%s\\n' "$QUERY_STRING"\n`;

const lab = new Lab();
let lan: StockLan;
let a: StockMachine;
let b: StockMachine;
let c: StockMachine;
let laptop: StockMachine;

const withId = (id: string): string => `{ driver: weft, ipam: { driver: weft }, labels: { weft-project-id: ${id} } }`;
const adding = (row: string): string => `wget -qO- -T 2 http://db:5432/cgi-bin/add?${row}`;

class Project {
  readonly #name: string;

  constructor(name: string) {
    this.#name = name;
  }

  /** `network`: the YAML of its default network. */
  async copyTo(machine: StockMachine, network: string, domain?: string): Promise<void> {
    const file = `services:
  web:
    image: nginx
    restart: unless-stopped
    depends_on: [db]
    labels: { ${domain === undefined ? "" : `weft.domain: ${domain}`} }
  db:
    image: postgres
    restart: unless-stopped
    volumes: ["data:/data", "./add:/www/cgi-bin/add:ro"]
volumes:
  data:
networks:
  default: ${network}
`;
    await machine.write(`${this.#name}/compose.yaml`, file);
    await machine.write(`${this.#name}/add`, ADD);
    await this.run(machine, "chmod +x add");
  }

  /** Runs a command line in its folder. */
  run(machine: StockMachine, line: string): Promise<string> {
    return machine.must(`cd ${this.#name} && ${line}`);
  }

  /** Expects that the command starts nothing. Returns the two commands that its error names. */
  async expectRefusal(machine: StockMachine, line: string): Promise<{ readonly share: string; readonly separate: string }> {
    const { code, output } = await machine.type(`cd ${this.#name} && ${line}`);
    const [share = "", separate = ""] = Array.from(output.matchAll(/`(weft project .*?)`/g), ([, command]) => command);
    expect([share, separate], output).toEqual([`weft project share ${this.#name}`, `weft project separate ${this.#name}`]);
    expect(code).not.toBe(0);
    expect(await this.run(machine, "docker compose ps --quiet")).toBe("");
    return { share, separate };
  }

  /** Adds a row from the machine's `web`, as soon as that reaches a database. */
  async add(machine: StockMachine, row: string): Promise<void> {
    const inWeb = async (line: string): Promise<string> => (await machine.type(`docker exec ${this.#name}-web-1 ${line}`)).output;
    await expect.poll(() => inWeb("wget -qO- -T 2 http://db:5432/"), WAITING).toBe("hello");
    expect(await inWeb(adding(row))).toBe(row);
  }

  /** The rows in the machine's own volume, separated by spaces. */
  rowsOn(machine: StockMachine): Promise<string> {
    return machine.must(`docker run --rm --network none -v ${this.#name}_data:/data busybox sh -c 'touch /data/rows; xargs < /data/rows'`);
  }

  /** Makes the page of the machine's `web` the name of its host. */
  async sign(machine: StockMachine): Promise<void> {
    await machine.must(`hostname | docker exec -i ${this.#name}-web-1 tee /www/index.html`);
  }
}

/** The front door takes turns, so a few visitors reach each copy that answers. */
async function pagesOf(domain: string): Promise<string[]> {
  const pages = new Set<string>();
  for (let visitor = 0; visitor < 6; visitor++) pages.add(await lan.visit(`https://${domain}/`));
  return [...pages].sort();
}

async function expectNoWarnings(...machines: readonly StockMachine[]): Promise<void> {
  for (const machine of machines) await expect.poll(() => warningsOf(machine), WAITING).toEqual([]);
}

const shop = new Project("shop");
const wiki = new Project("wiki");

beforeAll(async () => {
  lan = await StockLan.start(lab);
  [a, b, c, laptop] = await Promise.all([shopMachine(lan, "a"), shopMachine(lan, "b"), shopMachine(lan, "c"), shopMachine(lan, "laptop")]);
  for (const name of ["shop", "wiki"]) await lan.point(`${name}.example.com`, a.address);
  await lan.point("staging.example.com", c.address);
});
afterAll(() => lab.dispose());

it("adds a host with README.md's steps", async () => {
  await shop.copyTo(a, HOST_ONLY, "shop.example.com");
  await shop.run(a, "docker compose up -d");
  await shop.add(a, "alone");
  await a.must("sudo weft cluster init");
  for (const server of [b, c]) await joinCluster(a, server, "--deploy");
  await joinCluster(a, laptop, "");

  await shop.run(a, "weft project convert --cluster --yes && tar -cf /share/shop.tar .");
  await b.must("mkdir shop && tar -xf /share/shop.tar -C shop");
  await shop.run(b, "weft project share shop && docker compose up -d --no-deps web");
  for (const machine of [a, b]) await shop.sign(machine);
  await shop.add(b, "from-b");
  await expect.poll(() => pagesOf("shop.example.com"), WAITING).toEqual(["a 200", "b 200"]);
  expect(await shop.rowsOn(a)).toEqual("alone from-b");
  expect(await shop.rowsOn(b)).toEqual("");
  await expectNoWarnings(a, b);
});

it("refuses a laptop's `run --no-deps` until it shares the project", async () => {
  await laptop.must("mkdir shop && tar -xf /share/shop.tar -C shop");
  const job = (line: string): string => `docker compose run --rm --no-deps -T web ${line}`;
  const { share } = await shop.expectRefusal(laptop, job(adding("by-accident")));
  await shop.run(laptop, share);
  // Older versions of Docker start the program before its names work.
  await shop.run(laptop, job(`timeout 60 sh -c 'until wget -qO- -T 2 http://db:5432/; do sleep 1; done; ${adding("on-purpose")}'`));
  expect(await shop.rowsOn(a)).toEqual("alone from-b on-purpose");
  expect(await shop.rowsOn(laptop)).toEqual("");
});

describe("copies of files with the same id", () => {
  beforeAll(async () => {
    for (const machine of [a, b]) await wiki.copyTo(machine, withId("k3v9"), "wiki.example.com");
    await wiki.copyTo(c, withId("k3v9"), "staging.example.com");
    await wiki.run(a, "docker compose up -d");
  });

  it("use the first host's data after the error's `share` and a plain `up`", async () => {
    await wiki.add(a, "first");
    const { share } = await wiki.expectRefusal(b, "docker compose up -d");
    await wiki.run(b, `${share} && ${share} && docker compose up -d`);
    await wiki.add(b, "from-b");
    expect(await wiki.rowsOn(a)).toEqual("first from-b");
    expect(await wiki.rowsOn(b)).toEqual("");
    await expect.poll(() => listed(a, "wiki"), WAITING).toMatch(/ db on a \(spare on b\)$/);
  });

  it("keep their own as staging after the error's `separate` and a plain `up`", async () => {
    expect(await wiki.run(c, "weft project data")).toContain("`weft project separate wiki`");
    const { separate } = await wiki.expectRefusal(c, "docker compose up -d");
    await wiki.run(c, `${separate} && docker compose up -d`);
    await wiki.sign(c);
    await wiki.add(c, "staged");
    expect(await wiki.rowsOn(a)).toEqual("first from-b");
    expect(await wiki.rowsOn(c)).toEqual("staged");
    await expect.poll(() => pagesOf("staging.example.com"), WAITING).toEqual(["c 200"]);
    await expectNoWarnings(a, c);
  });

  it("keep both choices through `down` and a reboot", async () => {
    for (const machine of [b, c]) await wiki.run(machine, "docker compose down");
    await Promise.all([b.system.reboot(), c.system.reboot()]);
    for (const machine of [b, c]) await wiki.run(machine, "docker compose up -d");
    await wiki.add(b, "again-from-b");
    await wiki.add(c, "staged-again");
    const rows = [await wiki.rowsOn(a), await wiki.rowsOn(b), await wiki.rowsOn(c)];
    expect(rows).toEqual(["first from-b again-from-b", "", "staged staged-again"]);
    await wiki.run(b, "docker compose down");
  });
});

it("keeps a copy with another id apart without a command, also while it has no database", async () => {
  await wiki.copyTo(laptop, withId("mine"));
  const preview = JSON.parse(await wiki.run(laptop, "weft project data --format json"));
  expect(preview).toMatchObject({ Id: "mine", ClusterId: "k3v9", Membership: "other" });
  await wiki.run(laptop, "docker compose up -d");
  await wiki.add(laptop, "mine");
  expect((await laptop.type("weft project share wiki")).code).toBe(1);
  await wiki.run(laptop, "docker compose rm -sf db");
  expect((await laptop.type(`docker exec wiki-web-1 ${adding("lost")}`)).output).toMatch(/^wget: /);
  expect(await wiki.rowsOn(a)).toEqual("first from-b again-from-b");
  expect(await wiki.rowsOn(laptop)).toEqual("mine");
  await expectNoWarnings(a, laptop);
  await expectRemedy(
    "project-other",
    () => statusOf(laptop),
    ({ steps }) => laptop.must(steps[0]!.text),
  );
});

it("keeps podman's copy, which it can't refuse, out of the site and its names until its host shares the project", async () => {
  // crun fails in a nested machine if the outer one has cgroup v1.
  await c.install("podman", "runc");
  await c.system.must("sh", "-c", importImages("podman"));
  await c.must("sudo systemctl enable --now podman.socket && sudo podman network create --driver weft shop_default");
  const labels = ["com.docker.compose.project=shop", "com.docker.compose.service=web", "weft.domain=shop.example.com"];
  const options = `--name shop_web_1 --network shop_default:alias=web ${labels.map((label) => `--label ${label}`).join(" ")}`;
  await c.must(`sudo podman run -d ${options} nginx && hostname | sudo podman exec -i shop_web_1 tee /www/index.html`);

  await expectRemedy(
    "project-waiting",
    () => statusOf(c),
    async ({ steps }) => {
      await expect.poll(() => pagesOf("shop.example.com"), WAITING).toEqual(["a 200", "b 200"]);
      const address = await c.must("sudo podman inspect --format '{{.NetworkSettings.Networks.shop_default.IPAddress}}' shop_web_1");
      const addresses = async (): Promise<string[]> =>
        (await a.must("docker exec shop-db-1 nslookup -type=a web.")).match(/(?<=^Address: )[\d.]+$/gm) ?? [];
      await expect.poll(addresses, WAITING).toSatisfy((all: string[]) => all.length > 0 && !all.includes(address));
      await c.must(steps[0]!.text);
    },
    { timeoutMs: WAITING.timeout },
  );
  await expect.poll(() => pagesOf("shop.example.com"), WAITING).toEqual(["a 200", "b 200", "c 200"]);
});
