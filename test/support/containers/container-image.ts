// Makes images of containers from programs on this machine, in the form of `docker save`, because there is no registry to pull them from.
import { createHash } from "node:crypto";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { run } from "../../../scripts/steps.mjs";

export interface Image {
  /** "weft.test/busybox:1" */
  readonly tag: string;
  /** The files to copy, by their paths in the image. Programs must be static. */
  readonly files: Readonly<Record<string, string>>;
  /** Symbolic links and their targets, by path. */
  readonly links?: Readonly<Record<string, string>>;
  readonly entrypoint: readonly string[];
}

export async function makeImage(archive: string, { tag, files, links = {}, entrypoint }: Image): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-image-`));
  const root = join(folder, "root");
  for (const name of ["bin", "tmp", "etc"]) mkdirSync(join(root, name), { recursive: true });
  for (const [path, source] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    cpSync(source, join(root, path), { dereference: true });
  }
  for (const [path, target] of Object.entries(links)) symlinkSync(target, join(root, path));
  await packImage(archive, root, tag, { Entrypoint: entrypoint });
  rmSync(folder, { recursive: true });
}

/** Packs a root folder. `config`: the image's settings, with the field names of OCI's image specification. */
export async function packImage(archive: string, root: string, tag: string, config: object): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-image-`));
  await run(["tar", "-C", root, "--numeric-owner", "-cf", join(folder, "layer.tar"), "."]);
  const layer = createHash("sha256")
    .update(readFileSync(join(folder, "layer.tar")))
    .digest("hex");
  const architecture = process.arch === "x64" ? "amd64" : process.arch;
  const rootfs = { type: "layers", diff_ids: [`sha256:${layer}`] };
  writeFileSync(join(folder, "config.json"), JSON.stringify({ architecture, os: "linux", config, rootfs }));
  writeFileSync(join(folder, "manifest.json"), JSON.stringify([{ Config: "config.json", RepoTags: [tag], Layers: ["layer.tar"] }]));
  await run(["tar", "-C", folder, "-cf", archive, "manifest.json", "config.json", "layer.tar"]);
  rmSync(folder, { recursive: true });
}
