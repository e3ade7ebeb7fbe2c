// Checks what docs/pi-hole.md promises. The router is the LAN's client, Pi-hole's upstream server, and the internet.
import { expect } from "vitest";
import { pull } from "../../apps/images.ts";
import { BLOCKED_BY_PI_HOLE } from "../../apps/recipes.ts";
import { INTERNET, ROUTER } from "../../stock/stock-lan.ts";
import type { StockMachine } from "../../stock/stock-machine.ts";
import { exampleOf } from "../pages.ts";
import { WAITING } from "./preparations.ts";
import type { Example } from "./setup.ts";

const ALLOWED = "api.example.com";
const UNLISTED = "api.example.net";

const logOf = (a: StockMachine): Promise<string> => a.must("docker logs dns-pihole-1");

async function expectLanServed(a: StockMachine): Promise<void> {
  const lookUp = async (name: string, transport = "+notcp"): Promise<string> =>
    (await a.lan.router.execute(["dig", "+short", "+time=1", transport, `@${a.address}`, name])).stdout.trim();
  for (const transport of ["+notcp", "+tcp"]) await expect.poll(() => lookUp(ALLOWED, transport), WAITING).toBe(INTERNET);
  expect(await lookUp(BLOCKED_BY_PI_HOLE)).toBe("0.0.0.0");
  expect(await logOf(a)).toContain(`${ALLOWED} from ${ROUTER}`);
  const admin = ["curl", "-sSk", "--connect-to", `::${a.address}:`, "https://pihole.home.arpa/"];
  await expect.poll(async () => (await a.lan.router.execute(admin)).stdout.trim(), WAITING).toBe("admin");
}

async function expectContainerServed(a: StockMachine): Promise<void> {
  const file = exampleOf("pi-hole.md", "Containers that use it")[0]!.text;
  await a.write("shop/compose.yaml", file);
  await a.must("cd shop && docker compose up -d");
  const inWeb = async (command: string): Promise<string> => (await a.type(`docker exec shop-web-1 ${command}`)).output;
  const call = (name: string): Promise<string> => inWeb(`wget -qO- -T 2 http://${name}:443/`);
  await expect.poll(() => call(ALLOWED), WAITING).toBe("reached");
  expect(await logOf(a)).toContain(`${ALLOWED} from ${a.address}`);
  expect(await inWeb("wget -qO- -T 2 http://web/")).toBe("hello");
  expect(await call(BLOCKED_BY_PI_HOLE)).toContain("can't connect");
  expect(await call(UNLISTED)).toContain("bad address");
  expect(await inWeb(`nslookup -timeout=1 ${UNLISTED} ${a.address}`)).not.toContain(INTERNET);
  expect(await logOf(a)).not.toContain(UNLISTED);

  await a.write("shop/compose.yaml", file.replace(/.*weft\.egress.*\n/, ""));
  await a.must("cd shop && docker compose up -d");
  await expect.poll(() => call(UNLISTED), WAITING).toBe("reached");
  expect(await logOf(a)).toContain(`${UNLISTED} from ${(await inWeb("hostname -i")).trim()}`);
}

const SERVER = `require("node:http").createServer((_, response) => response.end("reached")).listen(443, "${INTERNET}")`;

export const PI_HOLE: Example = {
  asUser: true,
  before: {
    "Run `docker compose up -d`": ([a]) => a.installDocker(),
    "image: pihole/pihole": ([a]) => pull(a, "pihole/pihole"),
  },
  async after([a]) {
    for (const name of [ALLOWED, UNLISTED, BLOCKED_BY_PI_HOLE]) await a.lan.point(name, INTERNET);
    a.lan.lab.background(a.lan.router, [process.execPath, "-e", SERVER]);
    await expectLanServed(a);
    await expectContainerServed(a);
  },
};
