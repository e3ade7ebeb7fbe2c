// Makes a container image without a network and without Docker: Weft, Node, Caddy, BusyBox, and the libraries that they load, of this
// machine or of another system. iptables and busctl are the host's (src/nat/iptables.ts). `docker load` and `podman load` take the archive,
// which is an OCI image layout with the manifest of older Dockers beside it.
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readdirSync, readFileSync, realpathSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { rootCertificates } from "node:tls";
import { run, StepError } from "./steps.mjs";

/** Programs load it by this name. */
const NFTABLES = "libnftables.so.1";
/** For Weft's own scripts and programs, for DNS hooks, and to look around. */
const APPLETS = "cat chroot env grep id ip ls mount nsenter ping readlink sed sh sleep test wget".split(" ");

/** Returns the paths of all libraries that a program or library loads, directly or indirectly, and of the loader. */
async function librariesOf(path: string) {
  // It fails for a static program.
  const listing = await run(["sh", "-c", 'ldd "$0" || true', path]);
  return [...listing.matchAll(/(?:=> )?(\/\S+) \(0x/g)].map(([, library]) => library as string);
}

async function nftables() {
  const line = (await run(["ldconfig", "-p"])).split("\n").find((one) => one.includes(NFTABLES));
  const path = line?.split(" => ")[1];
  if (path === undefined) throw new StepError(`${NFTABLES} is missing: \`apt-get install nftables\``);
  return path;
}

/**
 * The files that the image gets from a Debian. `libraries` returns the locations of libnftables and of all libraries that the programs
 * load, by their paths in the image.
 */
export interface System {
  node: string;
  busybox: string;
  libraries: (programs: string[]) => Promise<Map<string, string>>;
}

/** @param node the folder with Node */
export const thisSystem = (node: string): System => ({
  node: join(node, "bin/node"),
  busybox: "/bin/busybox",
  libraries: async (programs) => {
    const rules = await nftables();
    const paths = [rules, ...(await Promise.all([rules, ...programs].map(librariesOf))).flat()];
    // The image has no ld.so.cache, so the loader wouldn't find a library in /usr/local/lib or /opt. It always looks beside libc.
    const searched = dirname(paths.find((path) => basename(path) === "libc.so.6") ?? rules);
    const isLoader = (path: string) => basename(path).startsWith("ld-");
    return new Map(paths.map((path) => [isLoader(path) ? path : join(searched, basename(path)), path]));
  },
});

/** @param weft the folder with the files of the npm package */
async function fillRoot(root: string, weft: string, caddy: string, system: System) {
  const node = join(root, "usr/bin/node");
  mkdirSync(dirname(node), { recursive: true });
  copyFileSync(realpathSync(system.node), node);
  copyFileSync(system.busybox, join(root, "usr/bin/busybox"));
  for (const name of ["caddy", "weft-acme"]) copyFileSync(join(caddy, name), join(weft, "bin", name));
  copyFileSync(join(caddy, "LICENSES"), join(weft, "build/LICENSES.caddy"));
  const build = join(weft, "build");
  const files = [system.node, system.busybox, ...readdirSync(build).map((name) => join(build, name))];
  const programs = files.filter((path) => statSync(path).isFile() && readFileSync(path).subarray(0, 4).equals(Buffer.from("\x7fELF")));
  for (const [path, source] of await system.libraries(programs)) {
    mkdirSync(join(root, dirname(path)), { recursive: true });
    copyFileSync(realpathSync(source), join(root, path));
  }
  for (const folder of ["tmp", "run", "var/lib", "etc/ssl/certs", "proc", "sys", "dev"]) mkdirSync(join(root, folder), { recursive: true });
  writeFileSync(join(root, "etc/passwd"), "root:x:0:0:root:/:/bin/sh\n");
  writeFileSync(join(root, "etc/ssl/certs/ca-certificates.crt"), `${rootCertificates.join("\n")}\n`);
  for (const name of APPLETS) symlinkSync("busybox", join(root, "usr/bin", name));
  const links = { bin: "usr/bin", "var/run": "../run", "usr/bin/weft": "../lib/weft/bin/weft" };
  for (const [path, target] of Object.entries(links)) symlinkSync(target, join(root, path));
}

const sha256 = (text: string | Buffer) => createHash("sha256").update(text).digest("hex");

/**
 * @param image `root`: a
 * folder that has Weft's files in `weft`, and receives the rest
 */
export async function makeImage({
  root,
  weft,
  caddy,
  output,
  version,
  architecture,
  system,
}: {
  root: string;
  weft: string;
  caddy: string;
  output: string;
  version: string;
  architecture: string;
  system: System;
}): Promise<string> {
  const layout = `${output}.layout`;
  const blobs = join(layout, "blobs/sha256");
  mkdirSync(blobs, { recursive: true });
  try {
    await fillRoot(root, weft, caddy, system);
    const layer = join(layout, "layer.tar");
    // Makes identical files produce identical bytes.
    const plain = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0", "--mode=u=rwX,go=rX"];
    await run(["tar", ...plain, "-C", root, "-cf", layer, "."]);
    const layerHash = sha256(readFileSync(layer));
    const layerSize = statSync(layer).size;
    await run(["mv", layer, join(blobs, layerHash)]);

    const blob = (mediaType: string, content: object) => {
      const text = JSON.stringify(content);
      writeFileSync(join(blobs, sha256(text)), text);
      return { mediaType, digest: `sha256:${sha256(text)}`, size: Buffer.byteLength(text) };
    };
    const config = blob("application/vnd.oci.image.config.v1+json", {
      architecture,
      os: "linux",
      config: {
        Env: ["PATH=/usr/bin", "WEFT_IMAGE=1"],
        Entrypoint: ["/usr/bin/weft"],
        Cmd: ["daemon"],
        Labels: { "org.opencontainers.image.version": version },
      },
      rootfs: { type: "layers", diff_ids: [`sha256:${layerHash}`] },
      history: [{ created_by: "npm run package" }],
    });
    const manifest = blob("application/vnd.oci.image.manifest.v1+json", {
      schemaVersion: 2,
      mediaType: "application/vnd.oci.image.manifest.v1+json",
      config,
      layers: [{ mediaType: "application/vnd.oci.image.layer.v1.tar", digest: `sha256:${layerHash}`, size: layerSize }],
    });
    // packaging/compose.yaml names no version.
    const tags = [version, "latest"];
    const manifests = tags.map((tag) => ({
      ...manifest,
      annotations: { "io.containerd.image.name": `docker.io/library/weft:${tag}`, "org.opencontainers.image.ref.name": tag },
    }));
    const files = {
      "oci-layout": { imageLayoutVersion: "1.0.0" },
      "index.json": { schemaVersion: 2, manifests },
      "manifest.json": [
        {
          Config: `blobs/sha256/${config.digest.slice(7)}`,
          RepoTags: tags.map((tag) => `weft:${tag}`),
          Layers: [`blobs/sha256/${layerHash}`],
        },
      ],
    };
    for (const [file, content] of Object.entries(files)) writeFileSync(join(layout, file), JSON.stringify(content));
    await run([
      "sh",
      "-c",
      `layout=$1 output=$2; shift 2; tar "$@" -C "$layout" -cf - . | gzip -3 > "$output"`,
      "sh",
      layout,
      output,
      ...plain,
    ]);
  } finally {
    rmSync(layout, { recursive: true, force: true });
  }
  return basename(output);
}
