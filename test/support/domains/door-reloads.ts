// One site's change doesn't disturb another's visitors, and no request is lost on a connection that a member closes.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it } from "vitest";
import { debianPackages } from "../../../scripts/setup.ts";
import { Lab } from "../hosts.ts";
import { diagnosed } from "../status.ts";
import { selfSigned, startMember, type Visits } from "./door-hosts.ts";
import { DOOR, type OneDoor, oneDoor } from "./one-door.ts";

const VISITORS = fileURLToPath(new URL("visitors.mjs", import.meta.url));
const IDLE_MS = 50;

/** Answers with the number of requests for its path. */
const PYTHON = `counts = {}
def app(environ, start):
    environ["wsgi.input"].read()
    path = environ["PATH_INFO"]
    counts[path] = counts.get(path, 0) + 1
    start("200 OK", [])
    return [b"%d\\n" % counts[path]]
`;
/** The same, and it closes idle connections without notice. */
const NODE = `const counts = {};
require("http").createServer(async (request, response) => {
  for await (const _ of request);
  response.end((counts[request.url] = (counts[request.url] ?? 0) + 1) + "\\n");
}).on("connection", (socket) => socket.on("data", () => setTimeout(() => socket.destroy(), ${IDLE_MS}))).listen(5000, "::");`;

/** `caddy` returns the program's path. */
export function testReloads(caddy: () => Promise<string>): void {
  const lab = new Lab();
  let door: OneDoor;

  async function site(name: string, options = ""): Promise<void> {
    await door.daemon.must("network", "create", name);
    await door.daemon.must("service", "create", "--network", name, "--domain", `${name}.example.org,port=5000${options}`, name);
    await startMember(door.daemon, `${name}-1`, name);
    await door.opened(`https://${name}.example.org/`);
  }

  async function during(name: string, kinds: string, work: () => Promise<unknown>): Promise<Visits> {
    const visitors = lab.background(door.outside, [process.execPath, VISITORS, `${name}.example.org`, DOOR, kinds]);
    await visitors.until(/answered/);
    await work();
    await visitors.end();
    return JSON.parse(visitors.stdout.slice(visitors.stdout.indexOf("{"))) as Visits;
  }

  beforeAll(async () => {
    await debianPackages({ gunicorn: "gunicorn" });
    door = await oneDoor(lab, await caddy());
    await site("news");
  });
  afterAll(() => lab.dispose());

  it("loses no request and no WebSocket while other sites and certificates change", { timeout: 240_000 }, async () => {
    const { answered, failures } = await during("news", "GET,POST,NEW,NEW,NEW,SOCKET", async () => {
      for (const name of ["one", "two", "three"]) {
        await site(name, ",from=lan");
        const [cert, key] = await selfSigned(door.folder, name, "DNS:*.example.org");
        await door.daemon.must("domain", "cert", "--cert", cert, "--key", key);
        await expect.poll(() => door.visit("https://news.example.org/", "-w", "%{certs}"), { timeout: 20_000 }).toMatch(`= ${name}`);
      }
      await door.daemon.must("service", "update", "--domain-add", "one.example.org,port=5000,from=192.0.2.1", "one");
      await door.daemon.must("rm", "-f", "two-1");
      await door.daemon.must("service", "rm", "two");
      await expect.poll(() => door.status("https://two.example.org/"), { timeout: 20_000 }).not.toBeOneOf([200, 502]);
    });
    expect(failures).toEqual([]);
    expect(answered).toBeGreaterThan(100);
  });

  it("ends the WebSockets of a site whose visitors may no longer be admitted", async () => {
    const { failures } = await during("three", "GET,SOCKET", async () => {
      await door.daemon.must("service", "update", "--domain-add", "three.example.org,port=5000,from=192.0.2.1", "three");
      await expect.poll(() => door.status("https://three.example.org/"), { timeout: 20_000 }).toBe(403);
      const sockets = ["sandbox", "exec", "three-1", "--", "ss", "-Htn", "state", "established", "sport", "5000"];
      await expect.poll(() => door.daemon.must(...sockets), { timeout: 20_000 }).toBe("");
    });
    expect(failures.map(({ kind }) => kind)).toContain("SOCKET");
    expect(await diagnosed(door.daemon, "door-failed", "door-client-hidden")).toEqual([]);
  });

  it.each([
    ["node", IDLE_MS, [process.execPath, "-e", NODE]],
    ["gunicorn", 1000, ["gunicorn", "--bind", "[::]:5000", "--threads", "4", "--keep-alive", "1", "app:app"]],
  ])("sends each POST once, and answers each GET, while %s closes idle connections", { timeout: 120_000 }, async (name, idleMs, argv) => {
    writeFileSync(join(door.folder, "app.py"), PYTHON);
    await door.daemon.must("service", "create", "--network", "shop", "--domain", `${name}.example.org,port=5000`, name);
    await door.daemon.must("run", "-qd", "--service", name, "--", "env", "--chdir", door.folder, "PYTHONDONTWRITEBYTECODE=1", ...argv);
    await door.opened(`https://${name}.example.org/`);
    // Each visitor's requests arrive at about the moment when the member closes the connection of the one before.
    const count = Math.min(200, 15_000 / idleMs);
    const pace = ["--rate", `${Math.round(3_600_000 / idleMs)}/h`, "--fail-early", "--fail"];
    const asking = (path: string, ...flags: string[]): Promise<string> =>
      door.visit(`https://${name}.example.org/${path}[1-${count}]`, ...pace, ...flags);
    const [gets, posts] = await Promise.all([asking("get"), asking("post", "-d", "order")]);
    expect([gets.trim().split("\n").length, posts]).toEqual([count, "1\n".repeat(count)]);
  });
}
