// What tests prepare for the pages on ports, services and domains.
import { expect } from "vitest";
import { INTERNET } from "../../stock/stock-lan.ts";
import type { StockMachine } from "../../stock/stock-machine.ts";
import { exampleOf } from "../pages.ts";
import { composeUp, pointed, WAITING } from "./preparations.ts";
import type { Action, Setups } from "./setup.ts";

const docker: Action = ([a]) => a.installDocker();

const greets =
  (url: string): Action =>
  ([a]) =>
    expect.poll(() => a.lan.visit(url), WAITING).toBe("hello 200");

/** Labels take effect a moment after `up` returns. */
const SHOP_EXISTS = "$ timeout 60 sh -c 'until weft service ps shop/web; do sleep 0.2; done'\n";

/** Expects that the script replaces the container of shop/web, and that a visitor gets the page all the while. */
async function replacesUnnoticed(a: StockMachine, script: string): Promise<void> {
  const before = await a.must("docker compose ps -q web");
  let isRunning = true;
  const answers = new Set<string>();
  const visiting = async (): Promise<void> => {
    while (isRunning) answers.add(await a.lan.visit("https://shop.example.com/", "--max-time", "40"));
  };
  await Promise.all([visiting(), a.must(`set -e\n${script}`).finally(() => (isRunning = false))]);
  expect([...answers]).toEqual(["hello 200"]);
  const after = await a.must("docker compose ps -q web");
  expect(after.trim()).toMatch(/^[0-9a-f]+$/);
  expect(after).not.toBe(before);
}

export const SERVING: Setups = {
  "docs/ports.md": {
    firstExample: {
      asUser: true,
      before: { "as on Docker's bridge": docker },
      async after(machines) {
        const [a] = machines;
        await greets("http://192.0.2.1:8000/")(machines);
        await expect.poll(async () => (await a.type("curl -s http://127.0.0.1:8080/")).output.trim(), WAITING).toBe("hello");
        expect(await a.lan.visit("http://192.0.2.1:8080/")).toMatch(/^curl: \(7\)/);
      },
    },
  },
  "docs/services.md": {
    firstExample: {
      asUser: true,
      before: { "After `docker compose up -d`": docker },
      async after(machines) {
        await greets("http://192.0.2.1:8000/")(machines);
        for (const name of ["shop-web", "tasks.shop-web", "web"])
          expect((await machines[0].must(`docker run --rm --network shop_default busybox wget -qO- ${name}`)).trim()).toBe("hello");
      },
    },
    assumed: {
      Services: composeUp("services.md"),
      "The network `ingress`": "$ weft cluster init\n",
    },
    hasDocker: true,
  },
  "docs/sleep.md": {
    firstExample: {
      asUser: true,
      before: { "idle containers": docker, "weft.domain: db.example.com": pointed("db.example.com") },
      async after([a]) {
        const sleepAfter = (time: string): Promise<string> =>
          a.must(`sed -i -E 's/(weft.sleep: )\\w+/\\1${time}/' compose.yaml && docker compose up -d`);
        const running = async (): Promise<string> => (await a.must("docker ps --format '{{.Names}}'")).trim();
        await expect.poll(() => a.lan.visit("https://db.example.com/", "--interface", INTERNET), WAITING).toMatch(/ 403$/);
        await sleepAfter("10s");
        await expect.poll(running, WAITING).toBe("tools-db-1");
        expect(await a.lan.visit("https://db.example.com/", "--max-time", "40")).toBe("hello 200");
        expect((await a.must("docker exec tools-admin-1 wget -qO- db:5432")).trim()).toBe("hello");
        await sleepAfter("10m");
      },
    },
  },
  "docs/domains.md": {
    firstExample: {
      asUser: true,
      before: { "serves a container": docker, "Point the domain's A or AAAA record to your host": pointed("shop.example.com") },
      after: greets("https://shop.example.com/"),
    },
    assumed: { "The host and the LAN": composeUp("domains.md") + SHOP_EXISTS },
    hasDocker: true,
  },
  "docs/certificates.md": {
    firstExample: {
      asUser: true,
      before: {
        "image: nginx": docker,
        "A records for its two names": (machines) => Promise.all(["example.com", "www.example.com"].map((name) => pointed(name)(machines))),
      },
      async after(machines) {
        await greets("https://example.com/")(machines);
        await expect.poll(() => machines[0].lan.visit("https://www.example.com/"), WAITING).toBe("308");
      },
    },
    assumed: {
      "Your own certificates": `$ openssl req -x509 -newkey rsa:2048 -nodes -subj /O=Example -addext 'subjectAltName=DNS:*.example.com' -out fullchain.pem -keyout privkey.pem
`,
    },
  },
  "docs/access.md": {
    firstExample: {
      asUser: true,
      before: { "image: nginx": docker, "weft.domain: shop.example.com": pointed("shop.example.com") },
      async after(machines) {
        await greets("https://shop.example.com/")(machines);
        expect(await machines[0].lan.visit("https://shop.example.com/admin", "--interface", INTERNET)).toMatch(/ 403$/);
      },
    },
    assumed: { "With commands": `${composeUp("access.md")}${SHOP_EXISTS}$ (umask 077; echo sesame > anna.txt)\n` },
    hasDocker: true,
  },
  "docs/traefik.md": {
    firstExample: {
      asUser: true,
      before: {
        "Docker socket": docker,
        "proxy: { external: true }": ([a]) => a.must("docker network create proxy"),
        "Host(`git.example.com`)": pointed("git.example.com"),
      },
      after: greets("https://git.example.com/"),
    },
    assumed: { "Coming from Traefik": `$ docker network create proxy\n${composeUp("traefik.md")}` },
    hasDocker: true,
  },
  "docs/deploying.md": {
    firstExample: {
      asUser: true,
      before: { "replace a container": docker, "weft.domain: shop.example.com": pointed("shop.example.com") },
      async after(machines) {
        await greets("https://shop.example.com/")(machines);
        for (const heading of ["Deploying without downtime", "Without a pause"])
          await replacesUnnoticed(machines[0], exampleOf("deploying.md", heading).find(({ language }) => language === "sh")!.text);
      },
    },
    assumed: { "Deploying without downtime": composeUp("deploying.md") },
    hasDocker: true,
  },
};
