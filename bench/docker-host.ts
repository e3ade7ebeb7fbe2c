// A host as most users have it, for the benchmarks that compare with its bridge, and `footprint`: Docker, and Weft with the Node of its
// package, in the cgroups that systemd would give them. The image has Debian's nginx, redis and wrk.
//
//   LAB/weft.service   the daemon and what it starts: the CPU weight of packaging/systemd/weft.service, and the memory of a small VM
//   LAB/docker         all containers, like system.slice
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { makeOnce } from "../scripts/make-once.mjs";
import { debianArchitecture } from "../scripts/package.ts";
import { nodeFor } from "../scripts/release/inputs.ts";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { DockerSide } from "../test/support/oracle/docker.ts";
import { engine } from "../test/support/oracle/engines.ts";
import { Machine } from "../test/support/oracle/machine.ts";
import { dockerPackages, programPath, unpack, withDependencies } from "../test/support/oracle/packages.ts";
import { OracleLab } from "../test/support/oracle/world.ts";

export const IMAGE = "servers";
export const NGINX = ["nginx", "-c", "/etc/nginx.conf", "-e", "stderr"];
/** Where Weft is installed on the host. */
export const INSTALLED = "/opt/weft-bench";

const SERVERS = join(ROOT, "build/bench-servers");
/** Runs a program of the image outside Docker. */
export const IN_IMAGE = ["chroot", join(SERVERS, "image")];

const MEMORY_BYTES = 2 * 2 ** 30;
const CGROUPS = "/sys/fs/cgroup";
/** Where the host has the machine's cgroups while cgroup v2 is mounted over them. */
const HIDDEN = "/run/cgroups";
const IS_UNIFIED = existsSync(join(CGROUPS, "cgroup.controllers"));
const PACKAGES = ["nginx", "redis-server", "redis-tools", "wrk"];
const PROGRAMS = ["nginx", "redis-server", "redis-benchmark", "wrk"];
const FILES = {
  "etc/passwd": "root:x:0:0::/:/bin/sh\n",
  "etc/group": "root:x:0:\n",
  "etc/nginx.conf": `daemon off; master_process off; user root; pid /tmp/nginx.pid; events {}
http { access_log off; keepalive_requests 1000000; server { listen 80; location / { return 200 "hello"; } } }\n`,
};

/** Returns the archive of the image, with the programs and the libraries that they load. */
async function imageArchive() {
  const folder = await makeOnce(SERVERS, async (made) => {
    const [unpacked, image] = [join(made, "unpacked"), join(made, "image")];
    for (const path of [unpacked, ...["tmp", "etc", "var/lib/nginx"].map((one) => join(image, one))]) mkdirSync(path, { recursive: true });
    await unpack(unpacked, await withDependencies(PACKAGES), (name) => PACKAGES.includes(name));
    const system = readdirSync("/usr/lib").find((name) => name.endsWith("-linux-gnu")) ?? "";
    // The machine's loader may prefer other folders, such as a newer GCC's. The image's loader doesn't know those.
    const folders = [unpacked, "/"].flatMap((root) => ["usr/lib", "lib"].map((one) => join(root, one, system)));
    const env = { LD_LIBRARY_PATH: folders.join(":") };
    for (const path of PROGRAMS.map((name) => programPath(name, unpacked))) {
      cpSync(path, join(image, "bin", basename(path)), { dereference: true });
      for (const [library] of (await run(["ldd", path], { env })).matchAll(/\/\S+/g))
        cpSync(library, join(image, library.replace(unpacked, "")), { dereference: true });
    }
    cpSync(programPath("busybox"), join(image, "bin/sh"), { dereference: true });
    for (const [path, text] of Object.entries(FILES)) writeFileSync(join(image, path), text);
    await run(["tar", "-C", image, "-cf", join(made, "image.tar"), "."]);
  });
  return join(folder, "image.tar");
}

export class DockerHost {
  readonly hidesCgroups: boolean;
  readonly command = `${INSTALLED}/bin/weft`;
  readonly lab: OracleLab;
  readonly machine: Machine;
  /** The pids of the processes that wait for the two daemons. */
  daemon = 0;
  dockerd = 0;

  /** `hasCgroupV2`: Docker gets cgroup v2 even if this machine has v1. */
  constructor(name: string, { hasCgroupV2 = false } = {}) {
    this.hidesCgroups = hasCgroupV2 && !IS_UNIFIED;
    this.lab = new OracleLab(name);
    this.machine = new Machine(this.lab, "a");
  }

  /** `lab.tearDown` removes the host. */
  async start(): Promise<void> {
    await dockerPackages();
    const [image, node] = [await imageArchive(), await nodeFor(debianArchitecture())];
    this.lab.claim();
    try {
      this.lab.machines = [this.machine];
      await this.machine.start();
      this.#makeGroups();
      if (this.hidesCgroups)
        await this.must(["sh", "-ec", `mkdir ${HIDDEN}; mount --rbind ${CGROUPS} ${HIDDEN}; mount -t cgroup2 none ${CGROUPS}`]);
      await this.#install(join(node, "bin/node"));
      await this.startWeft();
      await this.startDocker();
      await this.docker("import", image, IMAGE);
    } catch (error) {
      await this.lab.tearDown();
      throw error;
    }
  }

  /** Starts the host, returns what `work` returns, and removes the host. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    await this.start();
    await using _lab = this.lab;
    return await work();
  }

  /**
   * Returns the path of a file of the daemon's cgroup.
   * @param file such as "memory.stat"
   */
  groupFile(file: string): string {
    return join(CGROUPS, IS_UNIFIED ? "" : (file.split(".")[0] ?? ""), this.lab.name, "weft.service", file);
  }

  #makeGroups() {
    const unit = readFileSync(join(ROOT, "packaging/systemd/weft.service"), "utf8");
    const weight = Number(/^CPUWeight=(\d+)$/m.exec(unit)?.[1] ?? 100);
    const settings = IS_UNIFIED
      ? { "cpu.weight": weight, "memory.max": MEMORY_BYTES }
      : { "cpu.shares": Math.round(weight * 10.24), "memory.limit_in_bytes": MEMORY_BYTES, "cpuacct.usage": 0 };
    for (const [file, value] of Object.entries(settings)) {
      mkdirSync(dirname(this.groupFile(file)), { recursive: true });
      if (IS_UNIFIED) writeFileSync(join(CGROUPS, this.lab.name, "cgroup.subtree_control"), "+cpu +memory");
      writeFileSync(this.groupFile(file), String(value));
    }
  }

  /** A copy keeps the compiled code of this Node apart from that of the checkout's. */
  async #install(node: string) {
    const script = `mkdir -p ${INSTALLED}/build && cd ${INSTALLED} && cp -r "$0/bin" . && ln -s "$1" bin/node
      ln -s "$0/proto" "$0/docs" "$0/package.json" . && cp "$0"/build/*.cjs build
      for file in "$0"/build/*; do case $file in *.cjs | *.cache) ;; *) ln -s "$file" build ;; esac; done
      bin/node bin/code-cache.cjs`;
    await this.must(["sh", "-ec", script, ROOT, node]);
  }

  /** @param more options */
  async startWeft(...more: string[]): Promise<void> {
    const lists = new Set(["cpu.", "cpuacct.", "memory."].map((file) => join(dirname(this.groupFile(file)), "cgroup.procs")));
    const inside = [...lists].map((list) => (this.hidesCgroups ? list.replace(CGROUPS, HIDDEN) : list));
    const enter = `for list in ${inside.join(" ")}; do echo $$ >$list; done; exec "$@"`;
    const settings = ["--set", "docker.plugin=/run/docker/plugins/weft.sock", "--set", "docker.api=/run/docker.sock"];
    this.daemon = this.machine.serve(["sh", "-ec", enter, "sh", this.command, "daemon", ...settings, ...more], "weft");
    await this.weft("status", "--wait", "60s");
  }

  async startDocker(): Promise<void> {
    const side = new DockerSide(this.machine, engine("debian"));
    await side.start(["--cgroup-parent", `/${this.lab.name}/docker`], 300_000);
    this.dockerd = side.daemon;
  }

  async stopDocker(): Promise<void> {
    await this.must(["sh", "-c", "kill $(cat /run/docker.pid)"]);
    await this.lab.ended(this.dockerd);
  }

  async stopWeft(): Promise<void> {
    await this.must(["kill", (await this.weft("status")).match(/process (\d+)/)?.[1] ?? ""]);
    await this.lab.ended(this.daemon);
  }

  async must(argv: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.machine.do(argv);
    if (code !== 0) throw new StepError(`\`${argv.join(" ")}\` failed`, stdout + stderr);
    return stdout.trim();
  }

  weft(...argv: string[]): Promise<string> {
    return this.must([this.command, ...argv]);
  }

  docker(...argv: string[]): Promise<string> {
    return this.must([engine("debian").docker, ...argv]);
  }
}
