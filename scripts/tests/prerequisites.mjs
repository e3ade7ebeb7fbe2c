// What host tests download or build besides Weft: other programs, earlier releases, packages and disks. build/ caches all of it.
//
// A test gets such a thing by calling a function, which makes it if it is missing. This module finds those calls in a test's sources, and
// makes them before the test starts: with progress, one at a time, and outside of the test's time limits.
import { etcdServer } from "../etcd-server.mjs";
import { guestKernel, oldestKernel } from "../guest-kernel.mjs";
import { gvproxy } from "../gvproxy.mjs";
import { conformancePrograms, flannel, kubernetesNode, kubernetesPrograms } from "../kubernetes-node.mjs";
import { buildMoby } from "../oracle/engines.mjs";
import { composePackages, dockerPackages } from "../oracle/packages.mjs";
import { siteTools } from "../site/tools.mjs";
import { ROOT, report, step } from "../steps.mjs";
import { pythonGrpcFolder, testcontainersFolder } from "./api-clients.mjs";
import { acmeProgram, cniTool, oldestCaddy, policyOracle } from "./go-programs.mjs";
import { importSupport } from "./import-support.mjs";
import { sourcesOf } from "./imports.mjs";
import { oauth2Proxy } from "./oauth2-proxy.mjs";
import { socketIoFolder } from "./socket-io.mjs";
import { sshServer } from "./ssh-server.mjs";
import { windowsPrograms } from "./windows.mjs";

/**
 * @typedef {object} Prerequisite
 * @property {string} name
 * @property {number} seconds roughly what it takes on two cores if nothing is cached
 * @property {() => Promise<unknown>} make
 * @property {boolean} [needsBuild] whether it is made of this checkout's build
 * @property {boolean} [alone] whether the gate gives it a process of its own, because it takes minutes
 */

/** Calls a function of test/support. @param {string} file @param {string} name @param {string[]} values */
async function support(file, name, ...values) {
  const [module] = await importSupport(file);
  await module?.[name](...values);
}

/** Each with the text that shows its use. @type {readonly (Prerequisite & { use: RegExp })[]} */
const FIXED = [
  { use: /guest-(boot|kernel)\.mjs"/, name: "Debian's kernel", seconds: 20, make: () => guestKernel() },
  { use: /\boldestKernel\(/, name: "the oldest kernel", seconds: 20, make: oldestKernel },
  {
    use: /\boldestNftables\(/,
    name: "the oldest nftables",
    seconds: 15,
    make: () => support("firewalls/oldest-nftables.ts", "oldestNftables"),
  },
  { use: /\betcdServer\(|build\/etcd\b/, name: "etcd", seconds: 5, make: etcdServer },
  { use: /\bsshServer\(/, name: "OpenSSH's server", seconds: 10, make: sshServer },
  { use: /\boauth2Proxy\(/, name: "oauth2-proxy", seconds: 20, make: oauth2Proxy },
  { use: /\bsocketIoFolder\(/, name: "socket.io", seconds: 10, make: socketIoFolder },
  { use: /\bsiteTools\(/, name: "the site's generator", seconds: 15, make: siteTools },
  { use: /\btestcontainersFolder\(/, name: "Testcontainers", seconds: 20, make: testcontainersFolder },
  { use: /\bpythonGrpcFolder\(/, name: "gRPC for Python", seconds: 20, make: pythonGrpcFolder },
  { use: /\bwindowsPrograms\(/, name: "wine and Windows' Node", seconds: 120, make: windowsPrograms },
  { use: /\bdockerPackages\(/, name: "Docker", seconds: 15, make: dockerPackages },
  { use: /\bcomposePackages\(/, name: "Docker Compose", seconds: 5, make: composePackages },
  {
    use: /\bdebianPackage\(/,
    name: "Weft's Debian package",
    seconds: 30,
    needsBuild: true,
    make: () => support("packages/debian-package.ts", "debianPackage"),
  },
  {
    use: /\bcaddy(Package|For)\(/,
    name: "the package weft-caddy (Go)",
    seconds: 240,
    alone: true,
    make: () => support("packages/caddy-package.ts", "caddyPackage"),
  },
  {
    use: /\btutorialImages\(/,
    name: "the tutorial's images",
    seconds: 40,
    make: () => support("apps/tutorial-images.ts", "tutorialImages"),
  },
  { use: /\bcniTool\(/, name: "cnitool (Go)", seconds: 20, make: cniTool },
  { use: /\bgvproxy\(\)/, name: "gvproxy (Go)", seconds: 90, make: gvproxy },
  { use: /\bacmeProgram\b/, name: "weft-acme (Go)", seconds: 40, make: acmeProgram },
  { use: /\boldestCaddy\b/, name: "the oldest Caddy (Go)", seconds: 240, make: oldestCaddy },
  { use: /\bpolicyOracle\(/, name: "an evaluator of policies (Go)", seconds: 240, make: policyOracle },
  { use: /\bkubernetesNode\(/, name: "a Kubernetes node's tools (Go)", seconds: 240, make: kubernetesNode },
  { use: /\bkubernetesPrograms\(/, name: "Kubernetes (Go)", seconds: 1200, make: kubernetesPrograms },
  { use: /\bconformancePrograms\(/, name: "Kubernetes' own tests (Go)", seconds: 600, make: conformancePrograms },
  { use: /\bflannel\(\)/, name: "flannel (Go)", seconds: 240, make: flannel },
  {
    use: /\breleaseOf\(/,
    name: "a release of the last commit",
    seconds: 600,
    make: () => support("packages/release.ts", "releaseOf", ROOT),
  },
  { use: /\bstartArm64\(/, name: "Debian for arm64", seconds: 600, make: () => support("machines/arm64-guest.ts", "arm64Disk") },
];

/** @type {Prerequisite} */
const MOBY = { name: "the newest Docker (Go)", seconds: 600, make: buildMoby };

/** @param {string} text @returns {Prerequisite[]} */
function earlierVersions(text) {
  if (!/(?<!function )\bearlierWeft\(/.test(text)) return [];
  return [...text.matchAll(/"([0-9a-f]{8})"/g)].map(([, commit = ""]) => ({
    name: `Weft ${commit}`,
    seconds: 60,
    needsBuild: true,
    make: () => support("packages/earlier.ts", "earlierWeft", commit),
  }));
}

/** See test/support/packages/partners.ts. @param {string} text @param {string | undefined} chosen WEFT_PARTNERS @returns {Prerequisite[]} */
function partners(text, chosen) {
  return [...text.matchAll(/\b(?:unpack|with|chosen)Partner\("(\w+)"(, (?:"(\w+)")?)?/g)].flatMap(([, name = "", more, named]) => {
    const edition = named ?? chosen ?? (more === undefined ? undefined : "debian12");
    if (edition === undefined) return [];
    return [{ name: `${name} (${edition})`, seconds: 30, make: () => support("packages/partners.ts", "unpackPartner", name, edition) }];
  });
}

/** See test/support/stock/stock-systems.ts. @param {string} text @returns {Prerequisite[]} */
function stockSystems(text) {
  return [...text.matchAll(/\bstockSystem\("(\w+)"\)/g)].map(([, suite = ""]) => ({
    name: `a stock system (${suite})`,
    seconds: 60,
    make: () => support("stock/stock-systems.ts", "stockSystem", suite),
  }));
}

/**
 * The gate makes the prerequisites of each kind in one process, beside its own build.
 * @typedef {"downloads" | "builds" | "long builds"} Kind
 */

/** @param {Prerequisite} prerequisite @returns {Kind} */
export const kindOf = ({ needsBuild, alone }) => (needsBuild ? "builds" : alone ? "long builds" : "downloads");

/** Returns the first of each name. @param {readonly Prerequisite[]} all */
const distinct = (all) => all.filter(({ name }, at) => all.findIndex((other) => other.name === name) === at);

/**
 * @param {string} file a test, below ROOT
 * @param {Readonly<Record<string, string | undefined>>} env with which it runs
 * @returns {Prerequisite[]}
 */
export function prerequisitesOf(file, env) {
  // A function's definition is no use of it.
  const texts = [...sourcesOf(file)].flatMap(([path, text]) => (path.startsWith("test/") ? [text.replaceAll(/function \w+/g, "")] : []));
  const fixed = FIXED.filter(({ use }) => texts.some((text) => use.test(text)));
  const moby = env.WEFT_TEST_DOCKER === "moby" ? [MOBY, ...partners('unpackPartner("docker", "newest")', undefined)] : [];
  const named = texts.flatMap((text) => [...earlierVersions(text), ...partners(text, env.WEFT_PARTNERS), ...stockSystems(text)]);
  return distinct([...fixed, ...moby, ...named]);
}

/**
 * Makes what is missing, the quick things first. One failure doesn't stop the others.
 * @param {readonly Prerequisite[]} wanted
 * @returns {Promise<ReadonlySet<string>>} the names of those that failed
 */
export async function prepare(wanted) {
  const all = distinct(wanted).sort((a, b) => a.seconds - b.seconds);
  /** @type {Set<string>} */
  const failed = new Set();
  for (const [at, { name, make }] of all.entries()) {
    try {
      await step(`${at + 1}/${all.length} ${name}`, () => make().then(() => "ready"));
    } catch (error) {
      report(error);
      failed.add(name);
    }
  }
  return failed;
}
