// Makes the signed apt repository, with apt-ftparchive. packaging/install.sh adds it to a machine.
//
// GitHub Pages replaces the whole site at once, but machines and caches still have the lists of the last release. So the new repository
// takes over the published one's lists and its newest packages. That also lets users go back a version. Everything that is taken over is
// checked against our own signature, because it gets signed again.
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { run, StepError } from "../steps.mjs";
import type { Signer } from "./signer.ts";

const ARCHITECTURES = ["amd64", "arm64"];
const PACKAGES = ["weft", "weft-caddy"];
/** Each takes about 130 MB of the site's 1 GB. */
const KEPT_VERSIONS = 3;
const SUITE = "dists/stable";
/** Never change the first four: apt would refuse the repository until each user confirms it. The install script's pin names the origin. */
const FIELDS = {
  Origin: "Weft",
  Label: "Weft",
  Suite: "stable",
  Codename: "stable",
  Components: "main",
  Architectures: ARCHITECTURES.join(" "),
};

/** a package, with its path in the repository */
export interface Listed {
  path: string;
  version: string;
  hash: string;
}

/** `lists`: by their paths */
export interface Published {
  url: string;
  lists: Map<string, Buffer>;
  packages: Listed[];
}

export const sha256 = (content: Buffer): string => createHash("sha256").update(content).digest("hex");

/** Sorts versions of the form 1.2.3, the newest first. */
const newestFirst = (a: string, b: string) => b.localeCompare(a, "en", { numeric: true });

/** Returns null if there is no such file. */
async function download(url: string) {
  try {
    // Files are hashed and copied between two requests. The server may close an idle connection meanwhile, and the next request would fail.
    const response = await fetch(url, { headers: { connection: "close" } });
    const content = Buffer.from(await response.arrayBuffer());
    if (response.status === 404) return null;
    if (!response.ok) throw new Error(`status ${response.status}`);
    return content;
  } catch (error) {
    const { message, cause } = error as Error & { cause?: Error };
    throw new StepError(`${url} can't be read (${cause?.message ?? message}), and the next repository needs its files: try again later`);
  }
}

const START_ANEW = "To start a new repository, unpublish the site first";

async function downloadSigned(url: string, hash: string) {
  const content = await download(url);
  if (content === null || sha256(content) !== hash) throw new StepError(`${url} isn't the file that was signed. ${START_ANEW}`);
  return content;
}

/**
 * Reads the lists of the repository at `url`, which are empty before the first release. Refuses a key or version that would harm its users.
 * @param version the one to add
 */
export async function readPublished(url: string, signer: Signer, version: string): Promise<Published> {
  const published: Published = { url, lists: new Map(), packages: [] };
  const signed = await download(`${url}/${SUITE}/InRelease`);
  if (signed === null) return published;
  const release = await signer.verified(signed);
  if (release === null)
    throw new StepError(`another key has signed ${url}, so its users would refuse this release: sign with that key, too. ${START_ANEW}`);
  for (const [, hash = "", folder] of release.matchAll(/^ (\w{64}) +\d+ (\S+)\/Packages$/gm)) {
    const path = `${SUITE}/${folder}/by-hash/SHA256/${hash}`;
    const list = await downloadSigned(`${url}/${path}`, hash);
    published.lists.set(path, list);
    for (const entry of list.toString().trim().split("\n\n")) {
      const field = (name: string) => new RegExp(`^${name}: (.*)$`, "m").exec(entry)?.[1] ?? "";
      published.packages.push({ path: field("Filename"), version: field("Version"), hash: field("SHA256") });
    }
  }
  const newer = published.packages.find((one) => newestFirst(one.version, version) < 0);
  if (newer !== undefined)
    throw new StepError(`${url} has ${newer.version}, and ${version} would replace its site: release a newer version`);
  return published;
}

/** Returns the files of a release that go into the repository. */
export const debsOf = (version: string): string[] =>
  PACKAGES.flatMap((name) => ARCHITECTURES.map((architecture) => `${name}_${version}_${architecture}.deb`));

function write(path: string, content: string | Buffer) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}

async function fillPool(folder: string, release: string, version: string, { url, packages }: Published) {
  mkdirSync(join(folder, "pool"), { recursive: true });
  for (const name of debsOf(version)) copyFileSync(join(release, name), join(folder, "pool", name));
  const kept = [...new Set([version, ...packages.map((one) => one.version)])].sort(newestFirst).slice(0, KEPT_VERSIONS);
  for (const { path, hash, ...one } of packages) {
    if (one.version === version) {
      if (sha256(readFileSync(join(folder, path))) !== hash)
        throw new StepError(`${url}/${path} is published with other content, and its users wouldn't get this one: release a newer version`);
    } else if (kept.includes(one.version)) write(join(folder, path), await downloadSigned(`${url}/${path}`, hash));
  }
}

/**
 * @param folder the new repository
 * @param release the folder with the new packages
 */
export async function makeRepository(
  folder: string,
  release: string,
  version: string,
  published: Published,
  signer: Signer,
): Promise<void> {
  await fillPool(folder, release, version, published);
  const hashes = ["MD5", "SHA1", "SHA512"].map((name) => `-oAPT::FTPArchive::${name}=false`);
  const archive = (output: string, ...argv: string[]) =>
    run(["sh", "-c", 'apt-ftparchive "$@" > "$0"', output, ...hashes, ...argv], { cwd: folder });
  for (const architecture of ARCHITECTURES) {
    const lists = join(folder, SUITE, `main/binary-${architecture}`);
    mkdirSync(lists, { recursive: true });
    await archive(join(lists, "Packages"), "--arch", architecture, "packages", "pool");
  }
  // By their hashes, apt gets the lists that belong to its InRelease, even from a cache that has files of two releases.
  const fields = Object.entries(FIELDS).map(([name, value]) => `-oAPT::FTPArchive::Release::${name}=${value}`);
  await archive("Release", "-oAPT::FTPArchive::DoByHash=true", ...fields, "release", SUITE);
  // It would list itself if it were written there.
  renameSync(join(folder, "Release"), join(folder, SUITE, "Release"));
  await signer.sign("--clearsign", join(folder, SUITE, "Release"), join(folder, SUITE, "InRelease"));
  for (const [path, list] of published.lists) write(join(folder, path), list);
  write(join(folder, "weft.asc"), signer.publicKeys);
}
