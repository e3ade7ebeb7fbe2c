// DNS-01, with BIND as the name server and pebble as the CA, which reaches no port of the hosts. Everybody sees the same example.com. For
// example.org and example.net, the hosts get an internal view that never has the challenges. For example.info, it has them before the CA's.
// Host a starts alone, and b joins as a worker.
// @needs weft-acme partner:names:debian12

import { chmodSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { bracketed, isIpv6 } from "../../src/net/text.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, domainRow, serving, startMember, visitorAddress } from "../support/domains/door-hosts.ts";
import { type Background, Lab, must, type Outcome } from "../support/hosts.ts";
import { unpackPartner, withPartner } from "../support/packages/partners.ts";
import { acmeProgram } from "../support/programs/go-programs.ts";
import { addressOf, hostOnLink, init, onLink } from "../support/topologies/cluster-hosts.ts";
import { wording } from "../support/wording.ts";

const [acme, bind] = [await acmeProgram(), await withPartner("names", "debian12")];
const API = fileURLToPath(new URL("../support/domains/dns-api.mjs", import.meta.url));
const [A, B, NAMES] = [0, 1, 52].map(addressOf) as [string, string, string];
const SECRET = Buffer.from("the secret of the zones' TSIG key").toString("base64");
const TOKEN = "token-of-the-provider";
const TSIG = `RFC2136_NAMESERVER=${bracketed(NAMES)}:53\nRFC2136_TSIG_KEY=weft\nRFC2136_TSIG_SECRET=${SECRET}\n`;
const SLOW = { timeout: 60_000 };

const lab = new Lab();
let doors: DoorHosts;
let [a, b] = [] as unknown as [Daemon, Daemon];

async function startBind(): Promise<void> {
  const folder = join(doors.folder, "bind");
  mkdirSync(folder);
  const zone = (name: string, view: string): string => {
    const records = `@ SOA ns.example.com. root 1 60 60 60 60\n@ NS ns.example.com.\nns ${isIpv6(NAMES) ? "AAAA" : "A"} ${NAMES}\n`;
    // As with dynamic DNS. It also matches _acme-challenge.
    writeFileSync(join(folder, `${name}.${view}`), `$TTL 60\n${records}* CNAME ns.example.com.\n`);
    return `zone "${name}" { type primary; file "${name}.${view}"; allow-update { ${view === "outside" ? "key weft" : "any"}; }; };`;
  };
  const config = `
    options { directory "${folder}"; pid-file none; session-keyfile none; recursion no; notify no; dnssec-validation no; };
    controls { };
    key weft { algorithm hmac-sha256; secret "${SECRET}"; };
    view outside { match-clients { key weft; ${visitorAddress()}; }; ${["com", "org", "net", "info"].map((top) => zone(`example.${top}`, "outside")).join(" ")} };
    view inside { zone "example.com" { in-view outside; }; ${zone("home.example.org", "inside")} ${zone("example.net", "inside")} ${zone("example.info", "inside")} };`;
  writeFileSync(join(folder, "named.conf"), config);
  const host = await hostOnLink(lab, doors.cluster.link, 52, "names", [onLink(52)]);
  lab.background(host, [...bind, "/usr/sbin/named", "-g", "-n", "1", "-c", join(folder, "named.conf")]);
  await eventually("BIND answers", async () => (await dig("SOA", "example.com")).includes("root"));
}

const dig = async (...query: readonly string[]): Promise<string> =>
  (await doors.cluster.link.execute([...bind, "dig", "+short", "+time=1", "+tries=1", `@${NAMES}`, ...query])).stdout;

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 2, { nameServer: () => NAMES });
  [a, b] = doors.daemons as [Daemon, Daemon];
  await startBind();
  await a.must("network", "create", "home");
  await a.must("service", "create", "--network", "home", "--health", "http:5000/", "--domain", "*.example.com", "web");
  await startMember(a, "web-1", "web");
}, 120_000);
afterAll(() => lab.dispose());

const set = (daemon: Daemon, input: string, ...words: readonly string[]): Promise<Outcome> =>
  daemon.cli(["domain", "dns", "set", "--credentials", "-", ...words], { input });
const problemOf = async (name: string): Promise<string | undefined> => (await domainRow(a, name))?.Problem;
const isOpen = (name: string): Promise<void> => expect.poll(() => domainRow(a, name), SLOW).toMatchObject({ Open: true, Problem: "" });

async function renews(name: string): Promise<void> {
  const { Serial } = (await domainRow(a, name))!;
  await a.must("domain", "renew", name);
  await vi.waitFor(async () => {
    const row = await domainRow(a, name);
    expect(row?.Serial, `${JSON.stringify(row)}\n${a.log.slice(-4000)}`).not.toBe(Serial);
  }, SLOW);
}

it("says what a wildcard needs, and stores no provider without the program", async () => {
  await expect.poll(() => problemOf("*.example.com")).toContain("see `weft domain dns set --help`");
  expect(await a.must("domain", "dns", "set", "--help")).toContain("RFC2136_TSIG_SECRET");
  expect((await set(a, TSIG, "--provider", "rfc2136", "example.com")).stderr).toContain("this host lacks the program weft-acme");
  expect(await a.json("domain", "dns", "ls")).toEqual([]);
  doors.installAcme(0, acme);
});

it("reports a wrong TSIG key, and gets the wildcard and its apex as soon as it is right", async () => {
  await set(a, TSIG.replace(SECRET, "d3Jvbmc="), "--provider", "rfc2136", "example.com");
  await expect
    .poll(() => problemOf("*.example.com"), SLOW)
    .toMatch(/the DNS record for the challenge can't be created: .*run `weft domain dns set` again\. Weft retries/);
  // The wait is longer than the test, so the check has to see the record.
  expect(await set(a, TSIG, "--provider", "rfc2136", "--wait", "1h", "example.com")).toMatchObject({ code: 0, stdout: "example.com\n" });
  await a.must("service", "update", "--domain-add", "example.com", "web");
  for (const name of ["*.example.com", "example.com"]) await isOpen(name);
  for (const name of ["any.example.com", "example.com"]) await doors.opened(A, `https://${name}/`);
  expect(await a.must("domain", "dns", "ls")).toMatch(/^example\.com +rfc2136 +3600s +\*\.example\.com.*example\.com$/m);
  await renews("*.example.com");
  expect(await dig("TXT", "_acme-challenge.example.com")).not.toContain('"');
}, 120_000);

it("uses Cloudflare's API with split-horizon DNS, and hides a token that the API repeats", async () => {
  const api: Background = lab.background(a.host, [...bind, process.execPath, API, TOKEN, NAMES, `hmac-sha256:weft:${SECRET}`]);
  const base = `CLOUDFLARE_BASE_URL=http://127.0.0.1:${(await api.until(/port (\d+)/))[1]}\n`;
  const words = ["--provider", "cloudflare", "--wait", "2s", "example.org"];
  await set(a, `${base}CF_DNS_API_TOKEN=expired-${TOKEN}`, ...words);
  await a.must("service", "update", "--domain-add", "tv.home.example.org", "web");
  await expect.poll(() => problemOf("tv.home.example.org"), SLOW).toContain("Invalid access token: Bearer [CLOUDFLARE_DNS_API_TOKEN]");
  await set(a, `${base}CF_DNS_API_TOKEN=${TOKEN}`, ...words);
  await isOpen("tv.home.example.org");
  await doors.opened(A, "https://tv.home.example.org/");
  expect(api.stdout).toContain("DELETE /zones/zone-1/dns_records/0");
}, 120_000);

it("runs a hook as a user of its own, with the credentials as its environment", async () => {
  const hook = join(doors.folder, "hook");
  const nsupdate = join(doors.folder, "nsupdate");
  const script = `#!/bin/sh -e
    [ -n "$KEY" ] || { echo "no key for $(id -u):$(id -G), but $OTHER"; exit 1; }
    [ "$1" = present ] && action=add || action=delete
    printf 'key hmac-sha256:weft %s\\nserver ${NAMES}\\nzone example.net\\nupdate %s %s 60 TXT "%s"\\nsend\\n' "$KEY" $action "$2" "$3" | ${nsupdate}\n`;
  const programs = await unpackPartner("names", "debian12");
  await must([
    "sh",
    "-ec",
    'mkdir "$2.lib"; cp "$1"/bin/nsupdate "$2.lib"; cp -a "$1"/lib/*-linux-gnu/*.so* "$2.lib"',
    "sh",
    programs,
    nsupdate,
  ]);
  writeFileSync(nsupdate, `#!/bin/sh\nexec ${nsupdate}.lib/ld-linux*.so.? --library-path ${nsupdate}.lib ${nsupdate}.lib/nsupdate\n`, {
    mode: 0o755,
  });
  writeFileSync(hook, script, { mode: 0o700 });
  const words = ["--hook", hook, "--wait", "1s", "example.net"];
  expect((await set(a, `KEY=${SECRET}`, ...words)).stderr).toContain("can't be run by UID 65528 (acme.uid)");
  chmodSync(hook, 0o755);
  await set(a, `OTHER=${TOKEN}`, ...words);
  await a.must("service", "update", "--domain-add", "*.example.net", "web");
  await expect.poll(() => problemOf("*.example.net"), SLOW).toContain("exit status 1: no key for 65528:65528, but [OTHER]");
  await set(a, `KEY=${SECRET}`, ...words);
  await isOpen("*.example.net");
  await doors.opened(A, "https://any.example.net/");
}, 120_000);

it("waits for a provider whose record reaches the CA later than this host, and longer after a refusal", async () => {
  const hook = join(doors.folder, "slow-hook");
  // Without the key, an update goes to the view that this host sees.
  const script = `#!/bin/sh -e
    [ "$1" = present ] || exit 0
    update() { printf '%s\\nserver ${NAMES}\\nzone example.info\\nupdate add %s 60 TXT "%s"\\nsend\\n' "$@" | ${join(doors.folder, "nsupdate")}; }
    update "; no key" "$2" "$3"
    (sleep "$LAG"; update "key hmac-sha256:weft $KEY" "$2" "$3") </dev/null >/dev/null 2>&1 &\n`;
  writeFileSync(hook, script, { mode: 0o755 });
  await set(a, `KEY=${SECRET}\nLAG=4`, "--hook", hook, "--wait", "1h", "example.info");
  await a.must("service", "update", "--domain-add", "quick.example.info", "web");
  await isOpen("quick.example.info");
  const failed = wording("src/doors/certificates/issuer.ts", "cannot get a certificate");
  expect(a.log.split("\n").filter((line) => line.includes(failed) && line.includes("quick.example.info"))).toEqual([]);

  await set(a, `KEY=${SECRET}\nLAG=20`, "--hook", hook, "--wait", "25s", "example.info");
  await a.must("service", "update", "--domain-add", "slow.example.info", "web");
  await expect.poll(() => problemOf("slow.example.info"), SLOW).toContain("with a longer --wait");
  await a.must("domain", "renew", "slow.example.info");
  await isOpen("slow.example.info");
  await a.must("service", "update", "--domain-rm", "quick.example.info", "--domain-rm", "slow.example.info", "web");
  await a.must("domain", "dns", "rm", "example.info");
}, 180_000);

it("removes its record when the daemon is killed during an order", async () => {
  await set(a, `KEY=${SECRET}`, "--hook", join(doors.folder, "hook"), "--wait", "1h", "example.net");
  await a.must("domain", "renew", "*.example.net");
  const record = (): Promise<string> => dig("TXT", "_acme-challenge.example.net");
  await expect.poll(record, SLOW).toContain('"');
  // Other names don't wait for it.
  await renews("example.com");
  await a.killWeft();
  await expect.poll(record, SLOW).not.toContain('"');
  await a.start();
  await a.must("domain", "dns", "rm", "example.net");
  expect(await problemOf("*.example.net")).toContain("a wildcard needs DNS-01");
}, 120_000);

it("gives the cluster the provider that its domains need, and workers only certificates", async () => {
  await b.must("cluster", "join", "--token", await init(a), A);
  await a.must("node", "update", "--door", "on", "b");
  await a.must("network", "create", "-d", "overlay", "shop");
  await a.must("service", "create", "--network", "shop", "--health", "http:5000/", "--domain", "*.shop.example.com", "shop");
  await startMember(a, "shop-1", "shop");
  // The name door-a belongs to the door for the host's own domains.
  await serving(a, "door", "door-a-2", "door-b");
  expect(await doors.opened(B, "https://any.shop.example.com/")).toMatchObject({ member: "shop-1" });
  expect(await b.json("domain", "dns", "ls")).toMatchObject([{ Zone: "example.com", Domains: ["*.shop.example.com"] }]);
  await renews("example.com");
  expect((await set(b, TSIG, "--provider", "rfc2136", "example.com")).stderr).toContain("run the command on a manager");
  expect((await b.cli(["domain", "dns", "rm", "example.com"])).stderr).toContain("manager");
}, 120_000);

it("shows no credentials anywhere", async () => {
  const filesIn = (folder: string): string[] =>
    readdirSync(folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile() && !entry.parentPath.includes("netns") && entry.name !== "cables")
      .map((entry) => readFileSync(join(entry.parentPath, entry.name), "latin1"));
  const said = [["status"], ["domain", "ls"], ["domain", "dns", "ls"]].map(async (words) => JSON.stringify(await a.json(...words)));
  const texts = [a.log, b.log, ...(await Promise.all(said)), ...filesIn(b.stateDir), ...filesIn(join(a.stateDir, "doors"))];
  expect(texts.join()).toContain("certificate/dns/example.com");
  expect([SECRET, TOKEN, "secret/dns/"].filter((secret) => texts.some((text) => text.includes(secret)))).toEqual([]);
});
