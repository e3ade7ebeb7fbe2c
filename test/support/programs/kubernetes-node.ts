// Provides the programs of a Kubernetes node for tests, without installing them. containerd, runc and busybox are those that Docker needs
// (test/support/oracle/packages.ts). Debian's reference plugins of CNI are unpacked under build/kubernetes. What isn't in Debian is built
// there by Go. Kubernetes' own programs are one file, which is linked once: test/support/kubernetes/main.go.
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { ROOT, run, StepError } from "../../../scripts/steps.mjs";
import { hasGo } from "../oracle/engines.ts";
import { dockerPackages } from "../oracle/packages.ts";

const FOLDER = join(ROOT, "build/kubernetes");
/** The folder with the programs built by Go. */
export const NODE_PROGRAMS = join(FOLDER, "bin");
/** The folder with bridge, loopback, portmap and other plugins. */
export const REFERENCE_PLUGINS = join(FOLDER, "plugins");
const BUILT = {
  crictl: "sigs.k8s.io/cri-tools/cmd/crictl@v1.37.0",
  cnitool: "github.com/containernetworking/cni/cnitool@v1.3.0",
  // CRI-O's library for CNI, as a program
  ocicnitool: "github.com/cri-o/ocicni/tools/ocicnitool@v0.5.1",
};

/** Without inlining and debug information, Go compiles much sooner. Nothing measures the speed of these programs. */
const QUICK = "-gcflags=all=-l -dwarf=false";
const MODULE = join(ROOT, "test/support/kubernetes");
const CLUSTER_PROGRAMS = ["kubectl", "kube-apiserver", "kube-controller-manager", "kube-proxy", "kube-scheduler", "kubelet"];

async function referencePlugins() {
  if (existsSync(REFERENCE_PLUGINS)) return;
  const work = join(FOLDER, "work");
  rmSync(work, { recursive: true, force: true });
  mkdirSync(work, { recursive: true });
  try {
    await run(["apt-get", "-q", "download", "containernetworking-plugins"], { cwd: work });
    for (const file of readdirSync(work)) await run(["dpkg-deb", "-x", join(work, file), work]);
    renameSync(join(work, "usr/lib/cni"), REFERENCE_PLUGINS);
  } catch (error) {
    const output = error instanceof StepError ? error.output : String(error);
    throw new StepError("Debian's containernetworking-plugins could not be downloaded. Is the network reachable?", output);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

function needGo(name: string) {
  if (!hasGo()) throw new StepError(`go is missing: it builds ${name}, which Debian hasn't. Install it from https://go.dev`);
}

async function builtPrograms() {
  for (const [name, source] of Object.entries(BUILT)) {
    if (existsSync(join(NODE_PROGRAMS, name))) continue;
    needGo(name);
    await run(["nice", "-n", "10", "go", "install", source], { env: { GOBIN: NODE_PROGRAMS } });
  }
}

/**
 * Runs Go for the Kubernetes module. Programs are static, so they also run in images without libraries.
 * @param name of the result
 */
async function built(name: string, command: string[], source: string) {
  needGo(name);
  const version = /k8s.io\/kubernetes (v1\.(\d+)\.\d+)/.exec(readFileSync(join(MODULE, "go.mod"), "utf8"));
  if (version === null) throw new StepError("test/support/kubernetes/go.mod names no version of k8s.io/kubernetes");
  const named = { gitVersion: version[1], gitMajor: "1", gitMinor: version[2] };
  const versions = Object.entries(named).map(([field, value]) => `-X k8s.io/component-base/version.${field}=${value}`);
  const flags = [QUICK, "-ldflags", ["-s -w", ...versions].join(" "), "-o", join(NODE_PROGRAMS, name)];
  mkdirSync(NODE_PROGRAMS, { recursive: true });
  await run(["nice", "-n", "10", "go", ...command, ...flags, source], { cwd: MODULE, env: { CGO_ENABLED: "0" } });
}

/** Builds the programs of a cluster, such as kube-apiserver, if necessary. The first build takes up to half an hour. */
export async function kubernetesPrograms(): Promise<void> {
  if (CLUSTER_PROGRAMS.every((name) => existsSync(join(NODE_PROGRAMS, name)))) return;
  await built("kubernetes", ["build"], ".");
  for (const name of CLUSTER_PROGRAMS) {
    rmSync(join(NODE_PROGRAMS, name), { force: true });
    symlinkSync("kubernetes", join(NODE_PROGRAMS, name));
  }
}

/** Builds flanneld if necessary: test/support/flannel/main.go. */
export async function flannel(): Promise<void> {
  if (existsSync(join(NODE_PROGRAMS, "flanneld"))) return;
  needGo("flanneld");
  mkdirSync(NODE_PROGRAMS, { recursive: true });
  const build = ["nice", "-n", "10", "go", "build", QUICK, "-ldflags", "-s -w", "-o", join(NODE_PROGRAMS, "flanneld"), "."];
  await run(build, { cwd: join(ROOT, "test/support/flannel"), env: { CGO_ENABLED: "0" } });
}

/** Upstream's end-to-end network tests. */
export const CONFORMANCE = join(NODE_PROGRAMS, "conformance.test");
/** The program that runs in their pods. */
export const AGNHOST = join(NODE_PROGRAMS, "agnhost");

export async function conformancePrograms(): Promise<void> {
  if (!existsSync(CONFORMANCE)) await built("conformance.test", ["test", "-c", "-vet=off"], "./conformance");
  if (!existsSync(AGNHOST)) await built("agnhost", ["build"], "k8s.io/kubernetes/test/images/agnhost");
}

export async function kubernetesNode(): Promise<void> {
  await dockerPackages();
  await referencePlugins();
  await builtPrograms();
}
