// `npm run publish-files -- --url URL`: turns the output of `npm run release` and the key in WEFT_SIGNING_KEY into the files that a tag
// publishes. It uploads nothing; .github/workflows/release.yml does that. It has the key, so it uses only modules of Node.
//
//   build/publish/pages      for URL: the site, apt/, install.sh and weft-cli.tgz
//   build/publish/assets     for the release on GitHub: all packages, their checksums, and the signature of those
//   build/publish/notes.md   the text of that release
import { copyFileSync, cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { debsOf, makeRepository, readPublished, sha256 } from "./publish/apt-repository.ts";
import { type Signer, withSigner } from "./publish/signer.ts";
import { debianPackages } from "./setup.ts";
import { ROOT, report, StepError, step } from "./steps.mjs";

const USAGE = `npm run publish-files -- --url URL [OPTIONS]

  --url URL       where the folder pages will be served
  --tag TAG       refuse unless this is the tag of package.json's version
  --check         only check the tag, the key, and what is published at URL
  --site DIR      the output of \`npm run site\`; without it, pages has no site
  --release DIR   instead of build/release
  --out DIR       instead of build/publish`;
const PROGRAMS = { "apt-utils": "apt-ftparchive", gpg: "gpg", "gpg-agent": "gpg-agent" };
/** GitHub Pages allows no larger site. */
const PAGES_MAX_BYTES = 1e9;

function readOptions() {
  const text = { type: "string" } as const;
  try {
    const { values } = parseArgs({ options: { url: text, tag: text, site: text, release: text, out: text, check: { type: "boolean" } } });
    const { url, release = join(ROOT, "build/release"), out = join(ROOT, "build/publish") } = values;
    if (url === undefined) throw new Error("--url is missing");
    return { ...values, url: url.replace(/\/+$/, ""), release: resolve(release), out: resolve(out) };
  } catch (error) {
    throw new StepError(`${(error as Error).message}\n\n${USAGE}`);
  }
}

/** Users run the script from there as root, and it contains the address. */
function checkUrl(url: string) {
  if (!/^(https:\/\/[\w.-]+|http:\/\/127\.0\.0\.1)(:\d+)?(\/[\w.~-]+)*$/.test(url))
    throw new StepError(`the address ${url} isn't of the form https://HOST/PATH: in the settings of GitHub Pages, turn on "Enforce HTTPS"`);
}

/** Returns the version of the tag. */
function versionOfTag(tag: string | undefined) {
  const { version }: { version: string } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  if (tag !== undefined && tag !== `v${version}`)
    throw new StepError(`the tag is ${tag}, but package.json has the version ${version}: change the version first, or tag v${version}`);
  if (!/^\d+\.\d+\.\d+$/.test(version))
    throw new StepError(`every user's \`apt upgrade\` would install ${version}: publish only versions of the form 1.2.3`);
  return version;
}

/** Checks that the release is complete and unchanged, and returns its version and files. */
function readRelease(folder: string) {
  const sums = join(folder, "SHA256SUMS");
  if (!existsSync(sums)) throw new StepError(`${folder} has no release: run \`npm run release\` first`);
  const hashes = new Map([...readFileSync(sums, "utf8").matchAll(/^(\w+) {2}(.+)$/gm)].map(([, hash, name = ""]) => [name, hash]));
  const version = /^release-notes-(.+)\.md$/m.exec([...hashes.keys()].join("\n"))?.[1] ?? "VERSION";
  const names = [...new Set([...hashes.keys(), ...debsOf(version), `weft-cli-${version}.tgz`])];
  const wrong = names.filter((name) => !existsSync(join(folder, name)) || sha256(readFileSync(join(folder, name))) !== hashes.get(name));
  if (wrong.length > 0)
    throw new StepError(`in ${folder}, these are missing or changed: ${wrong.join(", ")}. Run \`npm run release\` again`);
  return { version, names };
}

const installNotes = (url: string) => `
### Install

On Debian or Ubuntu:

\`\`\`sh
curl -fsSL ${url}/install.sh | sudo sh
\`\`\`

Only the command line, on a laptop with Node:

\`\`\`sh
curl -fsSLO ${url}/weft-cli.tgz
npm install --global ./weft-cli.tgz
\`\`\`

To check the files below, import [the signing key](${url}/apt/weft.asc), and run \`gpg --verify SHA256SUMS.asc SHA256SUMS\` and \`sha256sum --check --ignore-missing SHA256SUMS\`. The manual is at ${url}/.
`;

/** Returns the changelog's entry for a page outside of the repository, where its relative links would lead nowhere. */
function withFullLinks(notes: string) {
  const { GITHUB_SERVER_URL: server, GITHUB_REPOSITORY: repository, GITHUB_SHA: commit } = process.env;
  if (!server || !repository || !commit) return notes;
  return notes.replaceAll(/\]\(([^)]+)\)/g, (_, link) => `](${new URL(link, `${server}/${repository}/blob/${commit}/CHANGELOG.md`)})`);
}

function checkSize(pages: string) {
  const sizes = readdirSync(pages, { recursive: true, encoding: "utf8" }).map((path) => statSync(join(pages, path)).size);
  const bytes = sizes.reduce((sum, size) => sum + size, 0);
  const megabytes = `${Math.ceil(bytes / 1e6)} MB`;
  if (bytes > PAGES_MAX_BYTES)
    throw new StepError(
      `the site has ${megabytes}, and GitHub Pages allows 1 GB: lower KEPT_VERSIONS in scripts/publish/apt-repository.ts`,
    );
  return megabytes;
}

async function makeFiles({ url, tag, site, release, out }: ReturnType<typeof readOptions>, signer: Signer) {
  const { version, names } = await step("checksums of the release", () => readRelease(release));
  if (tag !== undefined && tag !== `v${version}`)
    throw new StepError(`${release} has ${version}, not ${tag}: run \`npm run release\` again`);
  const published = await step("what is published", () => readPublished(`${url}/apt`, signer, version));
  const [pages, assets] = [join(out, "pages"), join(out, "assets")];
  for (const folder of [pages, assets]) {
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
  }
  if (site !== undefined) cpSync(site, pages, { recursive: true });
  await step("apt repository", () => makeRepository(join(pages, "apt"), release, version, published, signer));
  const script = readFileSync(join(ROOT, "packaging/install.sh"), "utf8");
  writeFileSync(join(pages, "install.sh"), script.replace("@URL@", url).replace("@KEY@", signer.publicKeys.trim()));
  copyFileSync(join(release, `weft-cli-${version}.tgz`), join(pages, "weft-cli.tgz"));
  await step("size of the site", () => checkSize(pages));

  for (const name of [...names, "SHA256SUMS"]) copyFileSync(join(release, name), join(assets, name));
  await signer.sign("--detach-sign", join(assets, "SHA256SUMS"), join(assets, "SHA256SUMS.asc"));
  // The release has a title of its own.
  const notes = readFileSync(join(release, `release-notes-${version}.md`), "utf8").replace(/^# .*\n+/, "");
  writeFileSync(join(out, "notes.md"), withFullLinks(notes) + installNotes(url));
  console.log(`\n${pages} is for ${url}, and ${assets} for the release.`);
}

if (process.argv.includes("--help")) {
  console.log(USAGE);
  process.exit(0);
}

try {
  const options = readOptions();
  checkUrl(options.url);
  const version = versionOfTag(options.tag);
  await step("Debian packages", () => debianPackages(PROGRAMS));
  await withSigner(async (signer) => {
    if (options.check) await step("what is published", () => readPublished(`${options.url}/apt`, signer, version));
    else await makeFiles(options, signer);
  });
} catch (error) {
  report(error);
  process.exit(1);
}
