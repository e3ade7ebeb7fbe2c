// The dashboard for Grafana and the alerts of docs/metrics.md with Debian's Prometheus, which scrapes a real daemon: no panel is empty.
// @needs partner:prometheus:debian12
// @reads docs/metrics.md
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { removeFolders, temporaryFolder } from "../support/folders.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { QUERIES } from "../support/map/dashboard.ts";
import { withPartner } from "../support/packages/partners.ts";
import { CLIENT, SERVER } from "../support/traffic/echo-programs.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;

const CONFIG = `
global: { scrape_interval: 1s, evaluation_interval: 1s }
rule_files: [alerts.yml]
scrape_configs: [{ job_name: weft, static_configs: [{ targets: ["127.0.0.1:9469"] }] }]
`;
const [ALERTS = ""] = readFileSync(join(ROOT, "docs/metrics.md"), "utf8").match(/^groups:[\s\S]*?(?=^```$)/m) ?? [];

beforeAll(async () => {
  const prefix = await withPartner("prometheus", "debian12");
  host = await lab.host("h");
  await lab.wire([host, "eth0", "192.0.2.1/24"], [await lab.host("out"), "eth0", "192.0.2.2/24"]);
  daemon = await Daemon.start(lab, host, { args: ["--metrics", "127.0.0.1:9469"] });
  await daemon.must("cluster", "init");
  await daemon.must("network", "create", "--subnet", "10.86.0.0/24", "shop");
  await daemon.must("service", "create", "--network", "shop", "web");
  await daemon.must("sandbox", "create", "--network", "shop", "--service", "web", "web-1");
  await daemon.must("sandbox", "create", "--network", "shop", "--egress", "web", "client");
  await lab.background(await daemon.enter("web-1"), ["python3", "-c", SERVER, "80"]).until(/serving/);
  const folder = temporaryFolder();
  const config = join(folder, "prometheus.yml");
  writeFileSync(config, CONFIG);
  writeFileSync(join(folder, "alerts.yml"), ALERTS);
  const storage = `--storage.tsdb.path=${join(folder, "prometheus")}`;
  await lab
    .background(host, [...prefix, "prometheus", `--config.file=${config}`, storage, "--web.listen-address=127.0.0.1:9090"])
    .until(/ready to receive/);
}, 600_000);
afterAll(async () => {
  await lab.dispose();
  removeFolders();
});

async function isEmpty(query: string): Promise<boolean> {
  const own = query.replaceAll("$__rate_interval", "10s").replaceAll("$instance", ".*");
  const url = "http://127.0.0.1:9090/api/v1/query";
  const { status, data } = JSON.parse(await host.must(["curl", "-sS", "--get", "--data-urlencode", `query=${own}`, url]));
  expect({ query, status }).toEqual({ query, status: "success" });
  return data.result.length === 0;
}

test("no panel is empty", async () => {
  const call = [WEFT, "--socket", daemon.socket, "exec", "client", "--", "python3", "-c", CLIENT, "web:80", "192.0.2.2:80"];
  let empty: string[] = [];
  await eventually("each panel has a result", async () => {
    // One call is answered, and the other one refused.
    await host.must(call);
    empty = [];
    for (const [title, query] of QUERIES) if (await isEmpty(query)) empty.push(title);
    return empty.length === 0;
  }).catch(() => {});
  expect(empty).toEqual([]);
});

test("Prometheus evaluates all alerts, and none comes from a healthy host", async () => {
  const names = [...ALERTS.matchAll(/alert: (\w+)/g)].map(([, name]) => name);
  expect(names.length).toBeGreaterThan(5);
  let found: string[] = [];
  await eventually("each alert was evaluated", async () => {
    const { data } = JSON.parse(await host.must(["curl", "-sS", "http://127.0.0.1:9090/api/v1/rules"]));
    const rules: { name: string; health: string; state: string }[] = data.groups.flatMap((group: { rules: [] }) => group.rules);
    found = rules.map(({ name, health, state }) => `${name} ${health} ${state}`);
    return found.every((one) => one.endsWith("ok inactive"));
  }).catch(() => {});
  expect(found).toEqual(names.map((name) => `${name} ok inactive`));
});
