// The settings door.accessLog and door.compression. GoAccess reads the log.
// @needs caddy-package oldest-caddy partner:door:newest
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { debianArchitecture } from "../../scripts/package.ts";
import { caddyFor } from "../../scripts/release/caddy.ts";
import { debianPackages } from "../../scripts/setup.ts";
import { startMember } from "../support/domains/door-hosts.ts";
import { type OneDoor, oneDoor, VISITOR } from "../support/domains/one-door.ts";
import { Lab, must } from "../support/hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { oldestCaddy } from "../support/programs/go-programs.ts";

const SITE = "https://app.example.org";
const ANNA = ["-u", "anna:secret-password"];

await debianPackages({ goaccess: "goaccess" });

describe.each([
  ["the packaged Caddy", async () => join(await caddyFor(debianArchitecture()), "caddy")],
  ["Debian's Caddy", async () => join(await unpackPartner("door", "newest"), "bin/caddy")],
  ["the oldest Caddy", oldestCaddy],
])("%s", (title, caddy) => {
  const lab = new Lab();
  let door: OneDoor;
  const path = (): string => join(door.folder, "log/door.log");

  beforeAll(async () => {
    door = await oneDoor(lab, await caddy(), "door.accessLog=FOLDER/log", "door.compression=true");
    writeFileSync(join(door.folder, "password"), "secret-password\n", { mode: 0o600 });
    const options = ["--domain", "app.example.org,port=5000", "--password", `anna=@${join(door.folder, "password")}`];
    await door.daemon.must("service", "create", "--network", "shop", ...options, "app");
    await startMember(door.daemon, "app-1", "app");
    await door.opened(SITE, ...ANNA);
  });
  afterAll(() => lab.dispose());

  it("logs each request without its credentials", async () => {
    const secrets = ["Cookie: id=secret", "X-Api-Key: secret", `Referer: ${SITE}/?token=secret`].flatMap((line) => ["-H", line]);
    expect(await door.status(`${SITE}/first?key=secret&page=secret&secret`, ...ANNA, ...secrets)).toBe(200);
    expect(await door.status(`${SITE}/wrong`, "-u", "anna:secret")).toBe(401);
    await door.status("http://unknown.example.net/last");
    await expect.poll(() => readFileSync(path(), "utf8")).toContain("/last");
    const text = readFileSync(path(), "utf8");
    expect(text).not.toMatch(new RegExp(`secret|${btoa("anna:secret").slice(0, 12)}`));
    const lines = text.trim().split("\n").slice(-3);
    // CrowdSec's parser for Caddy reads these fields.
    const line = (uri: string, status: number): object => ({
      logger: expect.stringMatching(/^http\.log\.access/),
      ts: expect.any(Number),
      request: { client_ip: VISITOR, method: "GET", uri, headers: { "User-Agent": [expect.stringContaining("curl")] } },
      status,
    });
    expect(lines.map((one) => JSON.parse(one))).toMatchObject([
      line("/first?key=REDACTED&page=REDACTED&REDACTED", 200),
      line("/wrong", 401),
      line("/last", 404),
    ]);
    await expect.poll(() => door.daemon.log).toMatch(/wrong password/i);
    expect(door.daemon.log).not.toContain("/first");
  });

  it("logs no padded token, and no password in a URL", async () => {
    const referer = "Referer: https://anna:se@cret@wiki.example.org/@anna?secret==";
    expect(await door.status(`${SITE}/padded?secret==&secret=&page=secret==`, ...ANNA, "-H", referer)).toBe(200);
    await expect.poll(() => readFileSync(path(), "utf8")).toContain("/padded");
    expect(JSON.parse(readFileSync(path(), "utf8").trim().split("\n").at(-1)!).request).toMatchObject({
      uri: "/padded?REDACTED&REDACTED&page=REDACTED",
      headers: { Referer: ["https://REDACTED@wiki.example.org/@anna?REDACTED"] },
    });
  });

  it("writes what GoAccess reads", async () => {
    const { general, hosts } = JSON.parse(await must(["goaccess", path(), "--log-format=CADDY", "--no-global-config", "-o", "json"]));
    expect([general.failed_requests, hosts.data[0].data]).toEqual([0, VISITOR]);
  });

  it.each([
    ["zstd, gzip", "/page", ""],
    ["gzip", `/${"a".repeat(2000)}`, "gzip"],
    ["zstd, gzip", `/${"a".repeat(2000)}`, "zstd"],
    ["identity", `/${"a".repeat(2000)}`, ""],
  ])("compresses long text for a client that accepts %s (%#)", async (accepted, path, encoding) => {
    const flags = ["-H", `Accept-Encoding: ${accepted}`, "--compressed", "-w", "\n%header{content-encoding}"];
    expect(await door.visit(SITE + path, ...ANNA, ...flags)).toMatch(new RegExp(`(?:"bytes":0}|</script>)\n${encoding}$`));
  });

  if (title === "the packaged Caddy")
    it("logs no header that it doesn't know", async () => {
      expect(await door.status(`${SITE}/with-pass`, ...ANNA, "-H", "X-Shop-Pass: secret")).toBe(200);
      await expect.poll(() => readFileSync(path(), "utf8")).toContain("/with-pass");
      const { request } = JSON.parse(readFileSync(path(), "utf8").trim().split("\n").at(-1)!);
      expect(Object.keys(request.headers).sort()).toEqual(["Accept", "User-Agent"]);
    });

  if (title === "the packaged Caddy")
    it("doesn't guess that an answer without a type is HTML", async () => {
      const flags = ["--compressed", "-o", "/dev/null", "-w", "%{http_code} [%{content_type}]"];
      expect(await door.visit(`${SITE}/untyped`, ...ANNA, ...flags)).toBe("200 []");
    });

  it("gives the member its own ETag in a conditional request", async () => {
    expect(JSON.parse(await door.visit(SITE, ...ANNA, "-X", "PUT", "-H", 'If-Match: "v1-gzip"')).headers["if-match"]).toBe('"v1"');
  });
});
