// `weft map` with a real daemon: what sandboxes do is on the page within seconds.
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { cli } from "../support/cli.ts";
import { Daemon, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { openMap, startBrowser } from "../support/map/map-browser.ts";

const lab = new Lab();
const SANDBOXES = ["web", "api", "db", "cache", "stranger"] as const;
let host: Host;
let daemon: Daemon;
let browser: Browser;
const stop = new AbortController();

/** Sends for as long as it runs, 1 Mbit/s. */
const SENDER = `
import socket, sys, time
s = socket.create_connection((sys.argv[1], int(sys.argv[2])))
while True:
    s.sendall(bytes(12500))
    time.sleep(0.1)
`;
const RECEIVER = `
import socket, sys, threading
s = socket.create_server(("", int(sys.argv[1])))
print("serving", flush=True)
def drain(c):
    while c.recv(65536): pass
while True:
    threading.Thread(target=drain, args=(s.accept()[0],), daemon=True).start()
`;
/** Asks again and again for what it doesn't get. */
const KNOCKER = `
import socket, sys, time
while True:
    s = socket.socket()
    s.settimeout(0.5)
    try: s.connect((sys.argv[1], int(sys.argv[2])))
    except OSError: pass
    s.close()
    time.sleep(0.2)
`;

beforeAll(async () => {
  host = await lab.host("h");
  daemon = await Daemon.start(lab, host, { nodeName: "db-1" });
  await daemon.must("network", "create", "--subnet", "10.86.0.0/24", "shop");
  for (const name of SANDBOXES) await daemon.must("sandbox", "create", "--network", "shop", name);
  await daemon.must("policy", "allow", "--network", "shop", "--from", "api", "--to", "db:5432", "-y");
  const [web, api, db, , stranger] = (await daemon.enterAll(...SANDBOXES)) as [Host, Host, Host, Host, Host];
  const address = async (name: string): Promise<string> => (await daemon.json("inspect", name))[0].NetworkSettings.Networks.shop.IPAddress;
  await lab.background(db, ["python3", "-c", RECEIVER, "5432"]).until(/serving/);
  await lab.background(api, ["python3", "-c", RECEIVER, "80"]).until(/serving/);
  lab.background(api, ["python3", "-c", SENDER, await address("db"), "5432"]);
  lab.background(web, ["python3", "-c", SENDER, await address("api"), "80"]);
  lab.background(stranger, ["python3", "-c", KNOCKER, await address("db"), "5432"]);
  lab.background(api, ["python3", "-c", KNOCKER, await address("cache"), "6379"]);
  browser = await startBrowser();
});
afterAll(async () => {
  stop.abort();
  await browser?.close();
  await lab.dispose();
});

test("connections, rates, what a policy or a server refuses, and faults are on the map", async () => {
  let url = "";
  const running = cli(["map", "--port", "0", "--no-open"], {
    socketPath: daemon.socket,
    interrupted: stop.signal,
    onOutput: (text) => {
      url ||= /http:\S+/.exec(text)?.[0] ?? "";
    },
  });
  await expect.poll(() => url).not.toBe("");
  const errors: string[] = [];
  const page = await openMap(browser, url, { width: 1100, height: 620 }, errors);
  const details = page.getByRole("complementary", { name: "Details" });
  const row = (hasText: RegExp): Promise<void> => details.getByRole("listitem").filter({ hasText }).waitFor();
  await row(/^shop\/api → shop\/db 5432.*(9\d\d kbit|1\.[01] Mbit)\/s/);
  await row(/^shop\/web → shop\/api 80/);
  await row(/^shop\/api → shop\/cache 6379.*Port closed/);
  await page.getByRole("link", { name: "Refused 1" }).click();
  await row(/^shop\/stranger → shop\/db 5432.*Refused by policy api-to-db-5432/);
  const advice = await details.getByText(/^weft policy allow/).textContent();
  await daemon.must(...advice!.split(" ").slice(1));
  expect(await daemon.must("policy", "explain", "stranger", "db:5432")).toMatch(/^allowed/);
  await page.keyboard.press("Escape");

  await daemon.must("fault", "add", "--from", "web", "--to", "api", "--cut", "--for", "1m");
  await row(/^web → api.*Cut, \d+ s left/);
  await page.locator(".wires .fault").waitFor();
  expect(errors).toEqual([]);
  await page.close();
  stop.abort();
  expect(await running).toMatchObject({ code: 0 });
});

test("the command ends with its input, as when ssh without a terminal ends", async () => {
  const command = lab.background(host, [WEFT, "--socket", daemon.socket, "map", "--no-open"]);
  await command.until(/^http:\/\/127\.0\.0\.1:9470\/#\S{22}\n/);
  command.child.stdin!.end();
  expect(await command.ended).toBe(0);
});
