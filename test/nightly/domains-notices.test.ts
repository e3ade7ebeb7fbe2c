// Notices to a site of the same host, whose private name has a certificate from Weft's own CA.
// @needs partner:door:newest
import { chmodSync, copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { readText } from "../../src/base/read-text.ts";
import { Daemon } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { SCRIPTS } from "../support/notices/projects.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");

const lab = new Lab();
afterAll(() => lab.dispose());

it("posts to a private name whose CA is made after the daemon has started", async () => {
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-notices-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  chmodSync(folder, 0o755);
  copyFileSync(CADDY, join(folder, "caddy"));
  const host = await lab.host("a");
  const received = join(folder, "phone.jsonl");
  lab.background(host, [process.execPath, join(SCRIPTS, "phone.mjs"), "8090", received]);
  // The only private name that needs no DNS server.
  const args = ["--set", "notify.url=https://localhost/topic"];
  const daemon = await Daemon.start(lab, host, { nodeName: "a", args, env: { PATH: `${folder}:${process.env.PATH}` } });
  await daemon.must("service", "create", "--domain", "localhost,to=host:8090", "ntfy");
  await expect.poll(() => readText(received), { timeout: 180_000, interval: 500 }).toContain("will arrive here");
}, 300_000);
