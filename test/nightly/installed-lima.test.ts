// examples/lima/weft.yaml on stock Debian 13. Lima itself needs a hypervisor, so the test does its part: it fills in the template, and runs
// the scripts.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { parse } from "yaml";
import { ROOT } from "../../src/base/paths.ts";
import { Lab } from "../support/hosts.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine, USER } from "../support/stock/stock-machine.ts";

interface Template {
  readonly provision: readonly [{ script: string }];
  readonly probes: readonly [{ script: string }];
  readonly portForwards: readonly [{ guestSocket: string }];
}

const PACKAGES = `/home/${USER}/packages`;
const text = readFileSync(join(ROOT, "examples/lima/weft.yaml"), "utf8");
const { provision, probes, portForwards }: Template = parse(text.replaceAll("{{.Param.packages}}", PACKAGES).replaceAll("{{.User}}", USER));
const lab = new Lab();
let machine: StockMachine;

beforeAll(async () => {
  machine = await StockMachine.boot(await StockLan.start(lab), "lima");
  await machine.copyPackages(PACKAGES);
  // The machine reaches no mirror, and its cache has no recommended packages, such as Docker's client.
  await machine.install("docker-cli");
  await machine.must(`echo 'APT::Install-Recommends "false"; Acquire::Retries "0";' | sudo tee /etc/apt/apt.conf.d/offline`);
}, 300_000);
afterAll(() => lab.dispose());

it("installs Weft and a Docker that the user can reach, and runs again at the next boot", { timeout: 300_000 }, async () => {
  await machine.system.must("bash", "-c", provision[0].script);
  await machine.write("probe", probes[0].script);
  await machine.must("bash probe");
  await machine.must(`docker --host unix://${portForwards[0].guestSocket} network create --driver weft shop`);
  expect(await machine.must("sudo weft network ls")).toContain("shop");
  expect(await machine.must("dpkg-query --show weft-caddy")).toContain("weft-caddy");
  await machine.system.must("bash", "-c", provision[0].script);
});
