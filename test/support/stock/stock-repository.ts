// What a tag publishes, served with HTTPS by the router of a StockLan. scripts/publish-files.ts makes it from a release or this checkout.
// @needs debian-package caddy-package release:latest
import { execFileSync } from "node:child_process";
import { mkdirSync, renameSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect } from "vitest";
import { caddyPackage } from "../packages/caddy-package.ts";
import { debianPackage } from "../packages/debian-package.ts";
import { earlierPackage, earlierWeft } from "../packages/earlier.ts";
import { newKey, PUBLISH_FILES, releaseWith } from "../packages/publishing.ts";
import { VERSION } from "../packages/release.ts";
import { LATEST_RELEASE, LATEST_VERSION } from "../packages/releases.ts";
import { ACME_DIRECTORY, ROUTER, type StockLan } from "./stock-lan.ts";
import { StockMachine } from "./stock-machine.ts";
import type { SystemdHost } from "./systemd-host.ts";

const SERVER = fileURLToPath(new URL("../manual/folder-server.mjs", import.meta.url));
const SITE = `https://${ROUTER}/weft`;
export const DOWNLOAD = `curl -fsSL ${SITE}/install.sh`;
/** The command of the installation page. */
export const INSTALL = `${DOWNLOAD} | sudo sh`;
export const EARLIER: string = LATEST_VERSION;
/** The version of this checkout's packages in the repository. apt only upgrades to a higher one, and package.json's rises with a release. */
export const LATER = VERSION === EARLIER ? VERSION.replace(/\d+$/, (patch) => String(Number(patch) + 1)) : VERSION;

const RELABEL = `dpkg-deb --raw-extract "$0" "$1.root"
sed -i "s/^Version: .*/Version: $2/" "$1.root/DEBIAN/control"
dpkg-deb -Znone --build "$1.root" "$1"
rm -r "$1.root"`;

/** Fails unless apt has installed this checkout's package. */
export async function expectCurrent(machine: StockMachine): Promise<void> {
  expect(await machine.must("dpkg-query --show weft | cut -f 2")).toBe(LATER);
}

export class StockRepository {
  readonly #lan: StockLan;
  readonly #key = newKey();
  /** The published files. */
  readonly folder: string;

  private constructor(lan: StockLan) {
    this.#lan = lan;
    this.folder = join(lan.folder, "served/weft");
  }

  /** It has no files yet. The lab removes it. */
  static async start(lan: StockLan): Promise<StockRepository> {
    const served = join(lan.folder, "served");
    mkdirSync(served);
    const server = [process.execPath, SERVER, served, ROUTER, lan.acmeCertificate, join(lan.folder, "acme.key")];
    await lan.lab.background(lan.router, server).until(/ready/);
    return new StockRepository(lan);
  }

  /** Has a machine trust the server's certificate, as it would trust GitHub's. */
  async introduceTo(host: SystemdHost): Promise<void> {
    await host.must(
      "sh",
      "-c",
      'mkdir -p /etc/ssl/certs && cat "$0" >> /etc/ssl/certs/ca-certificates.crt',
      host.give(this.#lan.acmeCertificate),
    );
  }

  /** Boots a machine with Docker, and installs the published Weft with the installation page's command. */
  async bootServer(name: string, { isBehindNat = false } = {}): Promise<StockMachine> {
    const machine = await StockMachine.boot(this.#lan, name, { hasCgroupV2: true, isBehindNat });
    await machine.installDocker();
    await this.introduceTo(machine.system);
    await machine.must(INSTALL);
    await machine.addSettings({ acme: { directory: ACME_DIRECTORY, root: "/etc/ssl/acme.pem" } });
    await machine.must("sudo systemctl restart weft");
    return machine;
  }

  /** Building the release's own weft-caddy would take minutes, so the current one stands in. */
  async publishEarlier(): Promise<void> {
    await this.#publish(EARLIER, [earlierPackage(earlierWeft(LATEST_RELEASE)), await caddyPackage()]);
  }

  async publishCurrent(): Promise<void> {
    await this.#publish(LATER, [await debianPackage(), await caddyPackage()]);
  }

  /** Returns the package, or a copy of it if it has another version. */
  #withVersion(version: string, path: string): string {
    const name = basename(path).replace(/_.*_/, `_${version}_`);
    if (name === basename(path)) return path;
    const copy = join(this.#lan.folder, name);
    execFileSync("sh", ["-ec", RELABEL, path, copy, version]);
    return copy;
  }

  async #publish(version: string, packages: readonly string[]): Promise<void> {
    const { folder, router, acmeCertificate } = this.#lan;
    const out = join(folder, "publish");
    const settings = [`WEFT_SIGNING_KEY=${this.#key}`, `NODE_EXTRA_CA_CERTS=${acmeCertificate}`];
    const labelled = packages.map((path) => this.#withVersion(version, path));
    const options = ["--url", SITE, "--release", releaseWith(folder, version, labelled), "--out", out];
    await router.must(["env", ...settings, process.execPath, PUBLISH_FILES, ...options], { timeoutMs: 180_000 });
    rmSync(this.folder, { recursive: true, force: true });
    renameSync(join(out, "pages"), this.folder);
  }
}
