// The manual's settings and server block for an nginx that keeps the host's ports 80 and 443, with a real nginx.
// @needs partner:door:newest partner:proxies:newest
// @reads docs/behind-a-proxy.md
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { type Seen, startMember } from "../support/domains/door-hosts.ts";
import { CURL, DOOR, type OneDoor, oneDoor, VISITOR } from "../support/domains/one-door.ts";
import { Lab } from "../support/hosts.ts";
import { unpackPartner, withPartner } from "../support/packages/partners.ts";

const SECTION = readFileSync(join(ROOT, "docs/behind-a-proxy.md"), "utf8").split("### A web server that keeps ports 80 and 443")[1]!;
const block = (language: string): string => SECTION.split(`\`\`\`${language}\n`)[1]!.split("```")[0]!;
const STRANGER = "198.51.100.7";
const AS_STRANGER = ["--interface", STRANGER];
const [SHOP, LAN] = ["https://shop.example.org", "https://lan.example.org"];

const lab = new Lab();
let door: OneDoor;

const seen = async (url: string, ...flags: readonly string[]): Promise<Seen> => JSON.parse(await door.visit(url, ...flags));

function nginxConf(folder: string): string {
  const server = block("nginx")
    .replace(/\S+fullchain\.pem/, `${folder}/own.pem`)
    .replace(/\S+privkey\.pem/, `${folder}/own.key`);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${folder}/${name};`);
  const servers = [SHOP, LAN].map((url) => server.replace("shop.example.com", new URL(url).host));
  return `daemon off; master_process off; user root; pid ${folder}/nginx.pid; events {}
http { access_log off; ${temporary.join(" ")} ${servers.join("")} }`;
}

beforeAll(async () => {
  const settings = Object.entries(JSON.parse(block("json")).door).map(([name, value]) => `door.${name}=${JSON.stringify(value)}`);
  door = await oneDoor(lab, join(await unpackPartner("door", "newest"), "bin/caddy"), ...settings);
  const { daemon, outside, folder } = door;
  await outside.ip(`address add ${STRANGER} dev down0`);
  await daemon.host.ip(`route add ${STRANGER} via ${VISITOR}`);
  writeFileSync(join(folder, "nginx.conf"), nginxConf(folder));
  const nginx = ["/usr/sbin/nginx", "-e", "stderr", "-c", join(folder, "nginx.conf")];
  lab.background(daemon.host, [...(await withPartner("proxies", "newest")), ...nginx]);
  await daemon.must(
    "service",
    "create",
    "--network",
    "shop",
    "--domain",
    "shop.example.org,port=5000 lan.example.org,port=5000,from=lan",
    "app",
  );
  await startMember(daemon, "app-1", "app");
  await door.opened(SHOP);
  await door.opened(LAN);
});
afterAll(() => lab.dispose());

it("tells the app the visitor's address and scheme, whatever the visitor claims", async () => {
  const users = ["X-Webauth-User", "X-Webauth-Email", "Remote-Groups", "X-Authentik-Username", "Tailscale-User-Login", "X_Remote_User"];
  const claims = ["X-Forwarded-For", "X-Real-IP", "True-Client-IP", "X-Client-IP", "Weft-Untrusted-Headers", ...users];
  const { headers } = await seen(SHOP, ...AS_STRANGER, ...claims.flatMap((name) => ["-H", `${name}: ${VISITOR}`]));
  expect(headers).toMatchObject({ "x-forwarded-for": STRANGER, "x-forwarded-proto": "https", host: "shop.example.org" });
  expect(Object.values(headers)).not.toContain(VISITOR);
});

it("refuses a stranger at from=lan, who claims to be on the LAN or not", async () => {
  const claims = ["-H", `X-Forwarded-For: ${VISITOR}`, "-H", `X-Real-IP: ${VISITOR}`];
  expect([await door.status(LAN, ...AS_STRANGER), await door.status(LAN, ...AS_STRANGER, ...claims)]).toEqual([403, 403]);
});

it("refuses a tunnel on the host that leads to nginx", async () => {
  for (const address of ["127.0.0.1", "[::1]", DOOR]) {
    const flags = ["--connect-to", `::${address}:`, "-H", `X-Forwarded-For: ${VISITOR}`, "-o", "/dev/null", "-w", "%{http_code}"];
    expect([address, await door.daemon.host.must([...CURL, ...flags, LAN])]).toEqual([address, "403"]);
  }
});

it("redirects HTTP to nginx's port for HTTPS", async () => {
  expect(await door.visit("http://shop.example.org/a?b", "-o", "/dev/null", "-w", "%{redirect_url}")).toBe(`${SHOP}/a?b`);
});

it("passes large uploads and WebSockets", async () => {
  const file = join(door.folder, "upload");
  writeFileSync(file, Buffer.alloc(20_000_000));
  expect((await seen(SHOP, "--data-binary", `@${file}`)).bytes).toBe(20_000_000);
  const upgrade = ["Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="];
  const socket = lab.background(door.outside, [
    ...CURL,
    "-iN",
    "--connect-to",
    `::${DOOR}:`,
    ...upgrade.flatMap((one) => ["-H", one]),
    SHOP,
  ]);
  await eventually("the member greets", () => /101 Switching Protocols[\s\S]*app-1/.test(socket.stdout));
});

it("causes no warning", async () => {
  const all: { Severity: string }[] = JSON.parse(await door.daemon.must("status", "--format", "json")).Diagnostics;
  expect(all.filter(({ Severity }) => Severity !== "note")).toEqual([]);
});
