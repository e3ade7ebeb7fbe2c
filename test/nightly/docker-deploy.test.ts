// The permission to deploy, and a playbook that runs twice, on two hosts. Host b has a real Docker.
// @needs partner:door:newest
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOON = { timeout: 40_000, interval: 500 };

let world: DockerHosts;
let [a, b] = [] as unknown as [DockerHost, DockerHost];

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  a.machine.environment = { ...a.machine.environment, PATH: `/opt/bin:${a.machine.environment.PATH}` };
  await a.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  await Promise.all([a.startWeft(), b.startWeft(), b.startDocker()]);
  await serverImage(b, "server", 80);
}, 180_000);
afterAll(() => world?.end());

const words = (line: string): string[] => line.split(" ");

it("runs a playbook twice, whose worker is earlier than its manager", async () => {
  const init = words(`cluster init --if-missing -q --advertise-address ${a.address}`);
  const joining = words(`cluster join --if-missing --wait 50s --token ${await a.weft(...init)} ${a.address}`);
  await a.killWeft();
  const joined = b.machine.do([join(ROOT, "bin/weft"), ...joining], { timeoutMs: 60_000 });
  await expect(b.weft(...joining.filter((word) => !["--wait", "50s"].includes(word)))).rejects.toThrow();
  await a.startWeft();
  expect(await joined).toMatchObject({ code: 0, stdout: expect.stringContaining("has joined") });
  for (const _ of [1, 2]) {
    await a.weft(...init);
    await b.weft(...joining);
    await a.weft(...words("network create --if-missing -d overlay --opt encrypted --docker shop"));
    await a.weft(...words("service create --if-missing --network shop login"));
  }
  await expect(b.weft(...joining.filter((word) => word !== "--if-missing"))).rejects.toThrow("already in a cluster");
}, 240_000);

it("keeps a worker's container out of a login service until the worker may deploy", async () => {
  await expect.poll(() => b.command("network", "ls"), SOON).toContain("shop");
  await b.command(...words("run -d --name rogue --hostname rogue --network shop --label weft.service=login server"));
  const client = words("run --rm --network shop -- curl -s -m 2 --noproxy * http://login/hostname");
  const answer = (): Promise<string> => a.weft(...client).catch(() => "nothing");
  await expect.poll(answer, SOON).toBe("rogue");
  await a.weft(...words("service create --network shop --domain shop.internal --auth http://login web"));
  expect(await answer()).toBe("nothing");
  const advice = /rogue, because host \S+ may not deploy: to permit it, run `weft ([^`]+)`/;
  expect(await a.weft("service", "inspect", "login")).toMatch(advice);
  await expect.poll(() => b.weft("status"), SOON).toMatch(advice);
  const permit = words(advice.exec(await b.weft("status"))![1]!);
  await expect(b.weft(...permit)).rejects.toThrow("only on managers");
  await a.weft(...permit);
  await expect.poll(answer, SOON).toBe("rogue");
  await a.weft("node", "update", "--deploy", "off", permit.at(-1)!);
  expect(await answer()).toBe("nothing");
}, 240_000);
