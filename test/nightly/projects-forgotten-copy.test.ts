// A copy of a project with the same domain doesn't get it while production is down, however Docker restarts the copy.
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import type { StockMachine } from "../support/stock/stock-machine.ts";
import { statusOf } from "../support/stock/stock-projects.ts";
import { HOST_ONLY, shopMachine, WAITING } from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });

const lab = new Lab();
let lan: StockLan;
let machine: StockMachine;

beforeAll(async () => {
  lan = await StockLan.start(lab);
  machine = await shopMachine(lan, "a");
  await machine.must("docker network create -d weft proxy");
});
afterAll(() => lab.dispose());

// On a shared network, production's service still exists for five minutes after `down`.
it.each([
  ["shop", HOST_ONLY, ["restart", "up -d --force-recreate", "down", "up -d"]],
  ["wiki", "{ name: proxy, external: true }", ["restart", "up -d --force-recreate", "stop", "start", "down", "up -d"]],
])("keeps the domain of %s, on the network %s, until the printed command", async (project, network, steps) => {
  const domain = `${project}.example.com`;
  const copy = `${project}-copy`;
  const compose = (folder: string, words: string): Promise<string> => machine.must(`cd ${folder} && docker compose ${words}`);
  const refusal = async (): Promise<string> => {
    const found = (await statusOf(machine)).find(({ code, text }) => code === "labels-refused" && text.includes(`${copy}-web-1`));
    return `${found?.text} ${found?.remedy}`;
  };
  const file = `services:\n  web: { image: nginx, labels: { weft.domain: ${domain} } }\nnetworks:\n  default: ${network}\n`;
  const handOver = `weft project rm ${project}/web`;
  await lan.point(domain, machine.address);
  for (const folder of [project, copy]) await machine.write(`${folder}/compose.yaml`, file);

  await compose(project, "up -d");
  await expect.poll(() => lan.visit(`https://${domain}/`), WAITING).toBe("hello 200");
  await compose(copy, "up -d");
  await expect.poll(refusal, WAITING).toContain(handOver);
  // Projects that overlap for less than two seconds count as a rename.
  await machine.must("sleep 3");
  await compose(project, "down");
  for (const step of steps) {
    await compose(copy, step);
    if (!["down", "stop"].includes(step)) await expect.poll(refusal, WAITING).toContain(`hand the domain over with \`${handOver}\``);
  }
  expect(await lan.visit(`https://${domain}/`)).not.toMatch(/ 200$/);

  await machine.must(handOver);
  await expect.poll(() => lan.visit(`https://${domain}/`), WAITING).toBe("hello 200");
});
