// What docs/tutorial.md asks its reader to have: two new VMs, a laptop with ssh and weft-cli, a DNS record, and an internet with feeds.
// @needs image:miniflux/miniflux
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { debianArchitecture } from "../../../scripts/package.ts";
import { makeClientTarball } from "../../../scripts/package-client.ts";
import { nodeFor } from "../../../scripts/release/inputs.ts";
import { imageFolder } from "../apps/images.ts";
import { FEED_HOSTS } from "../apps/recipes.ts";
import type { Background, Lab } from "../hosts.ts";
import { INTERNET, StockLan } from "../stock/stock-lan.ts";
import { StockMachine, USER } from "../stock/stock-machine.ts";
import { FOR_NODE } from "../stock/stock-systems.ts";

export const DOMAIN = "news.example.com";
export const FEED_TITLE = "Headlines of the day";

export interface Scene {
  readonly lan: StockLan;
  readonly a: StockMachine;
  readonly b: StockMachine;
  readonly laptop: StockMachine;
  /** Prints the host name and path of each request. */
  readonly feeds: Background;
}

const FEED_SERVER = `const [cert, key] = process.argv.slice(1).map((path) => require("fs").readFileSync(path));
require("https").createServer({ cert, key }, (request, answer) => {
  console.log(request.headers.host + request.url);
  answer.end('<rss version="2.0"><channel><title>${FEED_TITLE}</title><item><guid>1</guid><title>One</title></item></channel></rss>');
}).listen(443, "${INTERNET}", () => console.log("listening"));`;

/** apt's cache has no recommended packages, and Weft's settings already name the ACME directory. */
const APT = 'APT::Install-Recommends "false"; Dpkg::Options { "--force-confold"; };';

async function server(lan: StockLan, name: string): Promise<StockMachine> {
  const machine = await StockMachine.boot(lan, name, { hasCgroupV2: true });
  await machine.install("openssh-server");
  await machine.system.must("sh", "-c", 'echo "$0" > /etc/apt/apt.conf.d/tutorial', APT);
  await machine.prepareWeft(".");
  return machine;
}

/** It has no npm, so weft-cli is unpacked. test/nightly/client-package.test.ts installs it. */
async function laptop(lan: StockLan): Promise<StockMachine> {
  const machine = await StockMachine.boot(lan, "laptop");
  await machine.install("openssh-client", ...FOR_NODE);
  copyFileSync(join(await nodeFor(debianArchitecture()), "bin/node"), join(lan.shared, "node"));
  const install = `cd /usr/local; tar -xf "/share/$0" -C lib; chmod +x lib/package/bin/weft.cjs
    ln -s ../lib/package/bin/weft.cjs bin/weft; ln -s /share/node bin`;
  await machine.system.must("sh", "-ec", install, await makeClientTarball(lan.shared));
  return machine;
}

/** The VMs have the addresses 192.0.2.1 and 192.0.2.2. */
export async function startScene(lab: Lab): Promise<Scene> {
  const lan = await StockLan.start(lab);
  const images = await imageFolder("miniflux/miniflux");
  const feeds = lab.background(lan.router, [process.execPath, "-e", FEED_SERVER, join(images, "feeds.pem"), join(images, "feeds.key")]);
  const [a, b, own] = await Promise.all([server(lan, "a"), server(lan, "b"), laptop(lan)]);
  const key = await own.must("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519 && cat ~/.ssh/id_ed25519.pub");
  for (const [name, machine] of Object.entries({ a, b })) {
    await machine.write(".ssh/authorized_keys", key);
    await own.must(`printf 'Host ${name}\\n  HostName ${machine.address}\\n  User ${USER}\\n' >> .ssh/config`);
    await own.must(`ssh -o StrictHostKeyChecking=accept-new ${name} true`);
  }
  await Promise.all([lan.point(DOMAIN, a.address), ...FEED_HOSTS.map((name) => lan.point(name, INTERNET)), feeds.until(/listening/)]);
  return { lan, a, b, laptop: own, feeds };
}
