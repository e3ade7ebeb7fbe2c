// Follows "Moving one site at a time" with a real Traefik, on a stock machine with ufw. At each stage, restrictions, logs and rate limits
// must see the visitor's own address. Traefik gets its certificates from pebble, by the HTTP challenge.
// @needs image:traefik
// @reads docs/traefik.md
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { pull } from "../support/apps/images.ts";
import { Lab } from "../support/hosts.ts";
import { exampleOf } from "../support/manual/pages.ts";
import { diagnosedIn } from "../support/status.ts";
import { ACME_DIRECTORY, INTERNET, StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 600_000 });

const STARTING = { timeout: 120_000, interval: 500 };
const [LAN, STRANGER, GREEDY] = ["192.168.1.7", INTERNET, "198.51.100.8"];
const SITES = ["git", "wiki", "api"];
const SETTINGS = "/etc/weft/weft.json";
const shown = (language: string): string =>
  exampleOf("traefik.md", "Putting Weft behind Traefik").find((block) => block.language === language)!.text;

const TRAEFIK = `
services:
  traefik:
    image: traefik
    command:
      - --global.checknewversion=false
      - --providers.docker.exposedbydefault=false
      - --entrypoints.web.address=:80
      - --entrypoints.websecure.address=:443
      - --certificatesresolvers.ca.acme.caserver=${ACME_DIRECTORY}
      - --certificatesresolvers.ca.acme.storage=/data/acme.json
      - --certificatesresolvers.ca.acme.httpchallenge.entrypoint=web
    environment: { LEGO_CA_CERTIFICATES: /data/ca.pem }
    ports: ["80:80", "443:443"]
    volumes: ["/run/docker.sock:/var/run/docker.sock", "./data:/data"]
    networks: [proxy]
networks:
  proxy: { external: true }
`;

/** It logs and returns the address that its proxy has reported. A user's name takes its place in the answer. */
const APP = `#!/bin/sh
echo "$HTTP_X_FORWARDED_FOR" >> /tmp/visitors
printf 'Content-Type: text/plain\\r\\n\\r\\n%s' "\${HTTP_X_WEBAUTH_USER:-$HTTP_X_FORWARDED_FOR}"
`;
const appWith = (rest: string): string => `
services:
  app:
    image: busybox
    volumes: ["../app.sh:/www/cgi-bin/app:ro"]
${rest}`;

const behindTraefik = (name: string, middleware: string): string =>
  appWith(`    networks: [proxy]
    labels:
      traefik.enable: "true"
      traefik.http.routers.${name}.rule: Host(\`${name}.example.com\`)
      traefik.http.routers.${name}.tls.certresolver: ca
      traefik.http.routers.${name}.middlewares: ${name}
      traefik.http.middlewares.${name}.${middleware}
networks:
  proxy: { external: true }
`);

const behindWeft = (domain: string): string =>
  appWith(`    labels: { weft.domain: "${domain}" }
networks:
  default: { driver: weft }
`);

const lab = new Lab();
let lan: StockLan;
let host: StockMachine;

const visit = (from: string, name: string, ...options: string[]): Promise<string> =>
  lan.visit(`https://${name}.example.com/cgi-bin/app`, "--interface", from, ...options);
const forging = (address: string): string[] => ["-H", `X-Forwarded-For: ${address}`, "-H", `X-Real-Ip: ${address}`];

async function up(project: string, file: string, name = "compose.yaml"): Promise<void> {
  await host.write(`${project}/${name}`, file);
  await host.must(`cd ${project} && docker compose up -d`);
}

async function expectOnlyLan(name: string): Promise<void> {
  await expect.poll(() => visit(LAN, name), STARTING).toBe(`${LAN} 200`);
  expect(await visit(STRANGER, name)).toMatch(/ 403$/);
  expect(await visit(STRANGER, name, ...forging(LAN))).toMatch(/ 403$/);
}

/** A stranger keeps trying both restricted sites meanwhile. Their logs would lose a visit when a container is replaced. */
async function whileStrangerTries(step: () => Promise<unknown>): Promise<void> {
  const answers: string[] = [];
  let isOver = false;
  const trying = (async () => {
    while (!isOver) for (const name of ["git", "wiki"]) answers.push(await visit(STRANGER, name, "--insecure", ...forging(LAN)));
  })();
  await step().finally(() => (isOver = true));
  await trying;
  expect(answers).not.toEqual([]);
  expect(answers.filter((answer) => answer.endsWith(" 200"))).toEqual([]);
}

beforeAll(async () => {
  lan = await StockLan.start(lab);
  await lan.router.ip([LAN, GREEDY].map((address) => `address add ${address}/32 dev lo`).join("\n"));
  host = await StockMachine.boot(lan, "server");
  await host.install("ufw");
  await host.must("sudo ufw allow 80/tcp && sudo ufw allow 443/tcp && sudo ufw --force enable");
  await host.installDocker();
  await Promise.all([host.installWeft(), pull(host, "traefik")]);
  for (const name of SITES) await lan.point(`${name}.example.com`, host.address);
  await host.write("app.sh", APP);
  await host.write("traefik/data/ca.pem", readFileSync(lan.acmeCertificate, "utf8"));
  await host.must("chmod 755 app.sh && docker network create proxy");
  await up("traefik", TRAEFIK);
  for (const name of ["git", "wiki"])
    await up(name, behindTraefik(name, "ipallowlist.sourcerange: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16"));
  await up("api", behindTraefik("api", 'ratelimit.average: "1"\n      traefik.http.middlewares.api.ratelimit.period: 1h'));
});
afterAll(() => lab.dispose());

it("starts with three sites behind Traefik", async () => {
  for (const name of ["git", "wiki"]) await expectOnlyLan(name);
  await expect.poll(() => visit(LAN, "api", "--insecure"), STARTING).toBe(`${LAN} 200`);
  // The rate limit allows no second visit.
  await expect.poll(() => visit(LAN, "api"), STARTING).toMatch(/ 429$/);
});

it("keeps Traefik's unchanged middlewares working once Weft is behind it", async () => {
  await whileStrangerTries(async () => {
    await host.addSettings(JSON.parse(shown("json")));
    await host.must("sudo systemctl restart weft");
    await up("traefik", shown("yaml"), "compose.override.yaml");
    await expectOnlyLan("wiki");
  });
  expect(await visit(GREEDY, "api")).toBe(`${GREEDY} 200`);
  expect(await visit(GREEDY, "api", ...forging(LAN))).toMatch(/ 429$/);
  expect(await visit(STRANGER, "api")).toBe(`${STRANGER} 200`);
  expect(await host.must("docker exec api-app-1 tail -n 2 /tmp/visitors")).toBe(`${GREEDY}\n${STRANGER}`);
});

it("gives a moved site the visitor's address, beside the sites that haven't moved", async () => {
  await whileStrangerTries(async () => {
    await up("git", behindWeft("git.example.com,from=lan"));
    await expectOnlyLan("git");
  });
  await expectOnlyLan("wiki");
  expect(await host.must("docker exec git-app-1 sort -u /tmp/visitors")).toBe(LAN);
  expect(await visit(LAN, "git", "--http1.1", "-H", "Connection: Upgrade", "-H", "Upgrade: websocket")).toBe(`${LAN} 200`);
  const status = await host.must("sudo weft status --format json");
  expect(
    diagnosedIn(status, "label-unknown", "firewall-blocks-port", "door-http3-closed", "door-client-hidden", "domain-hides-visitors"),
  ).toEqual([]);
  // docker-proxy relays these connections, as it does those of IPv6 visitors.
  for (const address of ["127.0.0.1", "[::1]"])
    expect(await host.must(`curl -sk --connect-to '::${address}:' https://git.example.com/cgi-bin/app`)).toContain("a proxy hides yours");
});

it("believes no other container that names a visitor", async () => {
  await up("api", behindWeft("api.example.com"));
  await expect.poll(() => visit(STRANGER, "api", ...forging(LAN)), STARTING).toBe(`${STRANGER} 200`);
  expect(await visit(STRANGER, "api", "-H", "X-Webauth-User: admin")).toBe(`${STRANGER} 200`);
  const headers = ["Host: api.example.com", "X-Forwarded-Proto: https", `X-Forwarded-For: ${LAN}`].map((one) => `--header '${one}'`);
  const request = `wget -T 5 -qO- ${headers.join(" ")} http://${host.address}:8880/cgi-bin/app`;
  const seen = await host.must(`docker run --rm --network traefik_front busybox ${request}`);
  expect(seen).toMatch(/^[\d.]+$/);
  expect(seen).not.toBe(LAN);
});

it("serves all sites with its own certificates after Traefik has gone, and only notes that ufw closes HTTP/3", async () => {
  await whileStrangerTries(async () => {
    await up("wiki", behindWeft("wiki.example.com,from=lan"));
    await host.must("cd traefik && docker compose down");
    const { door: _, ...rest } = JSON.parse(await host.must(`sudo cat ${SETTINGS}`));
    await host.write("weft.json", JSON.stringify(rest));
    await host.must(`sudo cp weft.json ${SETTINGS} && sudo systemctl restart weft`);
    for (const name of ["git", "wiki"]) await expectOnlyLan(name);
  });
  await expect.poll(() => visit(STRANGER, "api"), STARTING).toBe(`${STRANGER} 200`);
  const status = await host.must("sudo weft status --format json");
  expect(diagnosedIn(status, "firewall-blocks-port")).toEqual([]);
  expect(diagnosedIn(status, "door-http3-closed")).toEqual([expect.stringContaining("sites work")]);
});
