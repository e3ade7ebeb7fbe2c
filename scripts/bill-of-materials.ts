// The list of other people's packages in the product, in the form of CycloneDX 1.6, for programs that look for known vulnerabilities:
// bundled and linked packages have no folder by which these could recognise them. trivy and syft read each file that is called *.cdx.json.
//
// It has no time and no serial number, so that each build of a commit gives the same bytes. As a program, this file writes the product's
// list to build/weft.cdx.json.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Package } from "./licenses.mjs";
import { ROOT } from "./steps.mjs";

export interface Hash {
  alg: "SHA-256" | "SHA-512";
  content: string;
}

export interface Part {
  kind: "npm" | "cargo" | "golang";
  name: string;
  version: string;
  license: string;
  hashes: Hash[];
}

const FORMAT = { $schema: "http://cyclonedx.org/schema/bom-1.6.schema.json", bomFormat: "CycloneDX", specVersion: "1.6", version: 1 };

/**
 * Adds the hashes from package-lock.json.
 * @param packages their folders are below ROOT
 */
function npmParts(packages: Package[]): Part[] {
  const { packages: locked } = JSON.parse(readFileSync(join(ROOT, "package-lock.json"), "utf8"));
  return packages.map(({ name, version, license, folder }) => {
    const [algorithm, base64] = (locked[folder]?.integrity ?? "").split("-");
    const hashes: Hash[] = algorithm === "sha512" ? [{ alg: "SHA-512", content: Buffer.from(base64, "base64").toString("hex") }] : [];
    return { kind: "npm", name, version, license, hashes };
  });
}

/**
 * Adds the hashes from a lock file.
 * @param file below ROOT
 */
function cargoParts(packages: Omit<Package, "folder">[], file: string): Part[] {
  const entries = readFileSync(join(ROOT, file), "utf8").split("[[package]]");
  return packages.map(({ name, version, license }) => {
    const entry = entries.find((one) => one.includes(`\nname = "${name}"\nversion = "${version}"\n`));
    const checksum = /^checksum = "(\w+)"$/m.exec(entry ?? "")?.[1];
    const hashes: Hash[] = checksum === undefined ? [] : [{ alg: "SHA-256", content: checksum }];
    return { kind: "cargo", name, version, license, hashes };
  });
}

/**
 * Returns the crates that are linked into the addon, the programs and the TCP module, if the build has that. Leaves out crates for other
 * platforms, and those only needed to build.
 * @param target cargo's option for another platform than this one
 */
function crates(target: string[] = []) {
  const manifest = ["--manifest-path", join(ROOT, "native/Cargo.toml"), "--locked", "--all-features"];
  const argv = ["tree", ...manifest, ...target, "--edges", "normal,no-proc-macro", "--prefix", "none", "--format", "{p}|{l}|"];
  const tree = execFileSync("cargo", argv, { encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });
  // Our own crates have a path after the version.
  const linked = [...tree.matchAll(/^(\S+) v(\S+)\|(.*)\|/gm)].map(([, name = "", version = "", license = ""]) => ({
    name,
    version,
    license,
  }));
  const list = join(ROOT, "build/tcp-crates.json");
  const ofTcp = existsSync(list) ? JSON.parse(readFileSync(list, "utf8")) : [];
  return [...cargoParts(linked, "native/Cargo.lock"), ...cargoParts(ofTcp, "native/tcp/Cargo.lock")];
}

function component({ kind, name, version, license, hashes }: Part) {
  const purl = `pkg:${kind}/${name.split("/").map(encodeURIComponent).join("/")}@${encodeURIComponent(version)}`;
  const [short = name, group] = kind === "npm" ? name.split("/").reverse() : [];
  return {
    type: "library",
    "bom-ref": purl,
    ...(group === undefined ? {} : { group }),
    name: short,
    version,
    ...(hashes.length === 0 ? {} : { hashes }),
    ...(license === "" ? {} : { licenses: [{ expression: license }] }),
    purl,
  };
}

/**
 * Returns the text of the file.
 * @param bundled packages of npm
 */
function billOfMaterials(bundled: Package[]) {
  const { name, version, license } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  // Several packages may contain a copy of the same package.
  const components = new Map([...npmParts(bundled), ...crates()].map(component).map((one) => [one.purl, one]));
  return textOf({
    ...FORMAT,
    metadata: { component: { type: "application", "bom-ref": name, name, version, licenses: [{ expression: license }] } },
    components: inOrder(components),
  });
}

/** Turns the list for x64 into the list for arm64, where LMDB's addon is a different package. */
export function billForArm64(text: string): string {
  const list = JSON.parse(text);
  const { packages: locked } = JSON.parse(readFileSync(join(ROOT, "package-lock.json"), "utf8"));
  const name = "@lmdb/lmdb-linux-arm64";
  const folder = `node_modules/${name}`;
  const addon = npmParts([{ name, folder, ...locked[folder] }]);
  const bundled: { purl: string }[] = list.components.filter(({ purl }: { purl: string }) => /^pkg:npm\/(?!%40lmdb\/)/.test(purl));
  const others = [...addon, ...crates(["--target", "aarch64-unknown-linux-gnu"])].map(component);
  return textOf({ ...list, components: inOrder(new Map([...bundled, ...others].map((one) => [one.purl, one]))) });
}

/**
 * Adds the Node that Debian's package brings.
 * @param folder that of npm's package with it
 */
export function billWithNode(text: string, folder: string): string {
  const list = JSON.parse(text);
  const { version } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  const purl = `pkg:generic/node@${version}`;
  const content = createHash("sha256")
    .update(readFileSync(join(folder, "bin/node")))
    .digest("hex");
  const node = {
    type: "application",
    "bom-ref": purl,
    name: "node",
    version,
    hashes: [{ alg: "SHA-256", content }],
    licenses: [{ expression: "MIT" }],
    cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`,
    purl,
  };
  return textOf({ ...list, components: inOrder(new Map([...list.components, node].map((one) => [one.purl, one]))) });
}

/**
 * Returns the list of the package weft-caddy: Caddy, its Go modules, and Go's library.
 * @param folder that of `caddyFor`
 */
export function billOfCaddy(folder: string): string {
  const modules: { name: string; version: string }[] = JSON.parse(readFileSync(join(folder, "modules.json"), "utf8"));
  const parts = modules.map((one) => component({ ...one, kind: "golang", license: "", hashes: [] }));
  const content = createHash("sha256")
    .update(readFileSync(join(folder, "caddy")))
    .digest("hex");
  const caddy = { type: "application", "bom-ref": "caddy", name: "caddy", version: parts[0]?.version };
  return textOf({
    ...FORMAT,
    metadata: { component: { ...caddy, hashes: [{ alg: "SHA-256", content }], licenses: [{ expression: "Apache-2.0" }] } },
    components: inOrder(new Map(parts.map((one) => [one.purl, one]))),
  });
}

const textOf = (list: object) => `${JSON.stringify(list, null, 2)}\n`;

/** @param components by their purl */
const inOrder = (components: Map<string, object>) => [...components.keys()].sort().map((purl) => components.get(purl));

if (import.meta.main) {
  const bundled = JSON.parse(readFileSync(join(ROOT, "build/bundled.json"), "utf8"));
  writeFileSync(join(ROOT, "build/weft.cdx.json"), billOfMaterials(bundled));
}
