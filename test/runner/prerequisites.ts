// What host tests download or build besides Weft: other programs, the latest release, packages and disks. build/ caches all of it.
//
// A test gets such a thing by calling a function, which makes it if it is missing. It also declares the need (needs.ts), so that the
// thing is made before the test starts: with progress, one at a time, and outside of the test's time limits.
//
// This file is loaded before node_modules and the generated sources exist. Helpers that need these are imported late.

import { siteTools } from "../../scripts/site/tools.ts";
import { ROOT, report, step } from "../../scripts/steps.mjs";
import type { ImageName } from "../support/apps/images.ts";
import { guestKernel, oldestKernel } from "../support/machines/guest-kernel.ts";
import type { KernelSuite } from "../support/machines/stock-kernels.ts";
import { buildMoby } from "../support/oracle/engines.ts";
import { composePackages, dockerPackages } from "../support/oracle/packages.ts";
import type { Edition, PartnerName } from "../support/packages/partners.ts";
import { LATEST_RELEASE } from "../support/packages/releases.ts";
import { pythonGrpcFolder, testcontainersFolder } from "../support/programs/api-clients.ts";
import { API_EXAMPLES, apiExample } from "../support/programs/api-examples.ts";
import { bundlersFolder } from "../support/programs/bundlers.ts";
import { etcdServer } from "../support/programs/etcd-server.ts";
import { acmeProgram, cniTool, oldestCaddy, policyOracle } from "../support/programs/go-programs.ts";
import { gvproxy } from "../support/programs/gvproxy.ts";
import { conformancePrograms, flannel, kubernetesNode, kubernetesPrograms } from "../support/programs/kubernetes-node.ts";
import { mockingTools } from "../support/programs/mocking-tools.ts";
import { oauth2Proxy } from "../support/programs/oauth2-proxy.ts";
import { oidcProvider } from "../support/programs/oidc-provider.ts";
import { programClientsFolder } from "../support/programs/program-clients.ts";
import { oldNode, otherRuntimes } from "../support/programs/runtimes.ts";
import { socketIoFolder } from "../support/programs/socket-io.ts";
import { squidFolder } from "../support/programs/squid.ts";
import { sshServer } from "../support/programs/ssh-server.ts";
import { windowsSsh } from "../support/programs/windows-ssh.ts";
import type { Suite } from "../support/stock/stock-systems.ts";

export interface Prerequisite {
  name: string;
  /** roughly what it takes on two cores if nothing is cached */
  seconds: number;
  make: () => Promise<unknown>;
  /** whether it is made of this checkout's build */
  needsBuild?: boolean;
}

export type Environment = Readonly<Record<string, string | undefined>>;

/** By their words. */
const FIXED: Readonly<Record<string, Prerequisite>> = {
  kernel: { name: "Debian's kernel", seconds: 20, make: () => guestKernel() },
  "oldest-kernel": { name: "the oldest kernel", seconds: 20, make: oldestKernel },
  "oldest-nftables": {
    name: "the oldest nftables",
    seconds: 15,
    make: () => import("../support/firewalls/oldest-nftables.ts").then(({ oldestNftables }) => oldestNftables()),
  },
  etcd: { name: "etcd", seconds: 5, make: etcdServer },
  sshd: { name: "OpenSSH's server", seconds: 10, make: sshServer },
  squid: { name: "Squid", seconds: 10, make: squidFolder },
  "oauth2-proxy": { name: "oauth2-proxy", seconds: 20, make: oauth2Proxy },
  "oidc-provider": { name: "an OpenID Connect provider", seconds: 10, make: oidcProvider },
  "socket.io": { name: "socket.io", seconds: 10, make: socketIoFolder },
  "program-clients": { name: "clients for programs", seconds: 40, make: programClientsFolder },
  bundlers: { name: "esbuild, Vite, Next.js and Prisma", seconds: 60, make: bundlersFolder },
  "other-runtimes": { name: "Bun and Deno", seconds: 20, make: otherRuntimes },
  "package-managers": {
    name: "npm, pnpm and Yarn",
    seconds: 30,
    make: () => import("../support/packages/package-managers.ts").then(({ packageManagers }) => packageManagers()),
  },
  "mocking-tools": { name: "jest, nock and msw", seconds: 40, make: mockingTools },
  "site-tools": { name: "the site's generator", seconds: 15, make: siteTools },
  testcontainers: { name: "Testcontainers", seconds: 20, make: testcontainersFolder },
  "python-grpc": { name: "gRPC for Python", seconds: 20, make: pythonGrpcFolder },
  "windows-ssh": { name: "a stand-in for ssh.exe", seconds: 30, make: windowsSsh },
  "old-node": { name: "a Node that is too old", seconds: 10, make: oldNode },
  wine: {
    name: "Wine 10 and Windows' Node",
    seconds: 180,
    make: () => import("../support/windows/wine-system.ts").then(({ wineSystem }) => wineSystem()),
  },
  "wine-packages": {
    name: "npm packages for Windows",
    seconds: 20,
    make: () => import("../support/windows/checkout.ts").then(({ windowsPackages }) => windowsPackages()),
  },
  docker: { name: "Docker", seconds: 15, make: dockerPackages },
  compose: { name: "Docker Compose", seconds: 5, make: composePackages },
  "debian-package": {
    name: "Weft's Debian package",
    seconds: 30,
    needsBuild: true,
    make: () => import("../support/packages/debian-package.ts").then(({ debianPackage }) => debianPackage()),
  },
  "release-daemon": {
    name: `Weft ${LATEST_RELEASE}, only its daemon`,
    seconds: 40,
    needsBuild: true,
    make: () => import("../support/packages/earlier.ts").then(({ earlierDaemon }) => earlierDaemon(LATEST_RELEASE)),
  },
  "caddy-package": {
    name: "the package weft-caddy (Go)",
    seconds: 240,
    make: () => import("../support/packages/caddy-package.ts").then(({ caddyPackage }) => caddyPackage()),
  },
  cnitool: { name: "cnitool (Go)", seconds: 20, make: cniTool },
  gvproxy: { name: "gvproxy (Go)", seconds: 90, make: gvproxy },
  "weft-acme": { name: "weft-acme (Go)", seconds: 40, make: acmeProgram },
  "oldest-caddy": { name: "the oldest Caddy (Go)", seconds: 240, make: oldestCaddy },
  "policy-oracle": { name: "an evaluator of policies (Go)", seconds: 240, make: policyOracle },
  "kubernetes-node": { name: "a Kubernetes node's tools (Go)", seconds: 240, make: kubernetesNode },
  kubernetes: { name: "Kubernetes (Go)", seconds: 1200, make: kubernetesPrograms },
  "kubernetes-tests": { name: "Kubernetes' own tests (Go)", seconds: 600, make: conformancePrograms },
  flannel: { name: "flannel (Go)", seconds: 240, make: flannel },
  "release-files": {
    name: "a release of the last commit",
    seconds: 600,
    make: () => import("../support/packages/release.ts").then(({ releaseOf }) => releaseOf(ROOT)),
  },
  "arm64-disk": {
    name: "Debian for arm64",
    seconds: 600,
    make: () => import("../support/machines/arm64-guest.ts").then(({ arm64Disk }) => arm64Disk()),
  },
};

const MOBY: Prerequisite = { name: "the newest Docker (Go)", seconds: 600, make: buildMoby };

const partner = (name: string, edition: string): Prerequisite => ({
  name: `${name} (${edition})`,
  seconds: 30,
  make: () => import("../support/packages/partners.ts").then(({ unpackPartner }) => unpackPartner(name as PartnerName, edition as Edition)),
});

/** Words with a value, as in `stock:trixie`. */
const WITH_VALUE: Readonly<Record<string, (value: string, env: Environment) => Prerequisite[] | undefined>> = {
  /** `latest`, or its commit for a test that is about this release, and has to change with the next one. */
  release(value) {
    if (value !== "latest" && value !== LATEST_RELEASE) return undefined;
    const make = () => import("../support/packages/earlier.ts").then(({ earlierWeft }) => earlierWeft(LATEST_RELEASE));
    return [{ name: `Weft ${LATEST_RELEASE}`, seconds: 60, needsBuild: true, make }];
  },
  /** NAME:EDITION, or NAME for the edition of WEFT_PARTNERS, if that is set. */
  partner(value, env) {
    const [name = "", edition = env.WEFT_PARTNERS] = value.split(":");
    return edition === undefined ? [] : [partner(name, edition)];
  },
  stock: (suite) => [
    {
      name: `a stock system (${suite})`,
      seconds: suite === "current" ? 480 : 60,
      make: () => import("../support/stock/stock-systems.ts").then(({ stockSystem }) => stockSystem(suite as Suite)),
    },
  ],
  kernel: (suite) => [
    {
      name: `the kernel of ${suite}`,
      seconds: 40,
      make: () => import("../support/machines/stock-kernels.ts").then(({ stockKernel }) => stockKernel(suite as KernelSuite)),
    },
  ],
  image: (name) => [
    {
      name: `the image ${name}`,
      seconds: 30,
      make: () => import("../support/apps/images.ts").then(({ imageFolder }) => imageFolder(name as ImageName)),
    },
  ],
  example(value) {
    const name = API_EXAMPLES.find((one) => one === value);
    if (name === undefined) return undefined;
    const seconds = name === "go" || name === "grpcurl" ? 90 : 20;
    return [{ name: `the API's example for ${name}`, seconds, make: () => apiExample(name) }];
  },
};

/** @returns undefined: there is no such word */
export function prerequisitesNamed(word: string, env: Environment): Prerequisite[] | undefined {
  const [kind = "", ...value] = word.split(":");
  if (value.length > 0) return WITH_VALUE[kind]?.(value.join(":"), env);
  const fixed = FIXED[word];
  if (fixed === undefined) return undefined;
  if (word === "docker" && env.WEFT_TEST_DOCKER === "moby") return [fixed, MOBY, partner("docker", "newest")];
  if (word === "caddy-package" && env.WEFT_TEST_CADDY === "debian") return [{ ...fixed, name: "a package of Debian's Caddy", seconds: 40 }];
  return [fixed];
}

/** Returns the first of each name. */
const distinct = (all: readonly Prerequisite[]) => all.filter(({ name }, at) => all.findIndex((other) => other.name === name) === at);

/**
 * Makes what is missing, the quick things first. One failure doesn't stop the others.
 * @returns the names of those that failed
 */
export async function prepare(wanted: readonly Prerequisite[]): Promise<ReadonlySet<string>> {
  const all = distinct(wanted).sort((a, b) => a.seconds - b.seconds);
  const failed: Set<string> = new Set();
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
