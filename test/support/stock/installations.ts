// The kinds of installation in docs/install.md, with that page's own commands.
// @reads docs/install.md
import { cpSync, existsSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect } from "vitest";
import { codeOf } from "../manual/pages.ts";
import { caddyPackage } from "../packages/caddy-package.ts";
import { imagePackage, npmPackage } from "../packages/debian-package.ts";
import { ACME_DIRECTORY } from "./stock-lan.ts";
import type { StockMachine } from "./stock-machine.ts";
import { FOR_NODE } from "./stock-systems.ts";

export interface Installation {
  readonly machine?: Parameters<typeof StockMachine.boot>[2];
  install(machine: StockMachine): Promise<unknown>;
  /** Installs the same build again. installed-upgrade.test.ts starts from the latest release. */
  upgrade(machine: StockMachine): Promise<unknown>;
  remove(machine: StockMachine): Promise<unknown>;
}

const block = (words: string): string => codeOf("docs/install.md").find(({ text }) => text.includes(words))!.text;
const asRoot = (machine: StockMachine, script: string): Promise<string> => machine.system.must("bash", "-ec", `cd /root\n${script}`);

/** Gives root the downloads, and the settings for the LAN's ACME directory. */
async function prepare(machine: StockMachine, ...downloads: string[]): Promise<void> {
  const settings = JSON.stringify({ acme: { directory: ACME_DIRECTORY, root: "/etc/weft/acme.pem" } });
  const paths = downloads.map((path) => machine.system.give(path)).join(" ");
  await asRoot(machine, `ln -s ${paths} .; mkdir /etc/weft; cp /etc/ssl/acme.pem /etc/weft; echo '${settings}' >/etc/weft/weft.json`);
}

export const BY_APT: Installation = {
  install: (machine) => machine.installWeft(),
  upgrade: (machine) => machine.must("sudo apt install --yes --reinstall ./build/packages/weft*.deb"),
  remove: (machine) => machine.must("sudo apt purge --yes weft weft-caddy"),
};

export const BY_COMPOSE: Installation = {
  async install(machine) {
    await prepare(machine, await imagePackage());
    await asRoot(machine, block("docker load"));
  },
  async upgrade(machine) {
    await asRoot(machine, "docker create --name next weft; docker commit next weft; docker rm next");
    expect(await asRoot(machine, "docker compose -f weft.yaml up -d")).toContain("Recreated");
  },
  remove: (machine) => asRoot(machine, block("weft.yaml down")),
};

export const BY_TARBALL: Installation = {
  async install(machine) {
    await prepare(machine, await npmPackage(), await caddyPackage(), process.execPath);
    const npm = join(machine.lan.shared, "npm");
    if (!existsSync(npm)) cpSync(join(realpathSync(join(dirname(process.execPath), "npm")), "../.."), npm, { recursive: true });
    await machine.install("libnftables1", "libstdc++6", "busybox-static", ...FOR_NODE);
    await asRoot(
      machine,
      "cd /usr/local/bin; cp ~/node .; ln -s /share/npm/bin/npm-cli.js npm; ln -s /bin/busybox ar; ln -s /bin/busybox xz",
    );
    await asRoot(machine, `export npm_config_offline=true\n${block("--install")}\n${block("ar p")}`);
  },
  upgrade: (machine) => asRoot(machine, `export npm_config_offline=true\n${block("--install")}`),
  remove: (machine) => asRoot(machine, block("--uninstall")),
};
