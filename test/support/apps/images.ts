// Images of real applications, for hosts that can't reach a registry. Each has busybox, and only the files that its programs need, so it
// loads in seconds. build/images keeps it under the hash of its recipe (recipes.ts).
//
//   await pull(machine, "wordpress", "mariadb");      in a test that declares the needs image:wordpress and image:mariadb
import { createHash } from "node:crypto";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { onPath } from "../../../scripts/on-path.mjs";
import { ROOT, run, StepError } from "../../../scripts/steps.mjs";
import { packImage } from "../containers/container-image.ts";
import { unpackPackages } from "../packages/partners.ts";
import { RECIPES, type Recipe } from "./recipes.ts";

export type ImageName = keyof typeof RECIPES;

/** A StockMachine with Docker, or a DockerHost. */
export interface ImageHost {
  /** Runs `docker load` for a tar file of this machine. */
  loadImage(archive: string): Promise<unknown>;
}

const BASE = ["busybox-static", "libc6", "tzdata"];
const USERS = {
  "/etc/passwd": "root:x:0:0::/tmp:/bin/sh\nnobody:x:65534:65534::/tmp:/bin/sh\n",
  "/etc/group": "root:x:0:\nnogroup:x:65534:\n",
};

/** Returns a script for bash that copies from root/ to image/. */
const copying = ({ programs, data = [] }: Recipe): string => `set -o pipefail
mkdir -p image/{bin,etc/ssl/certs}
mkdir -m 1777 image/tmp
cd root
programs=$(echo ${programs.map((path) => `.${path}`).join(" ")})
libraries=$(for path in $programs; do chroot . /lib64/ld-linux-x86-64.so.2 --list $path 2>/dev/null || true; done | sed -nE 's|.*[[:space:]](/[^ ]*) \\(.*|.\\1|p' | sort -u)
tar -ch $programs $libraries | tar -x -C ../image
tar -c ./usr/share/zoneinfo ${data.map((path) => `.${path}`).join(" ")} | tar -x -C ../image
cp usr/bin/busybox ../image/bin
chroot ../image /bin/busybox --install -s /bin`;

async function addConda(folder: string, wanted: string): Promise<void> {
  if (!onPath("micromamba")) throw new StepError(`${wanted} comes from conda-forge: install micromamba, and put it into PATH`);
  const channel = ["--override-channels", "--channel", "conda-forge"];
  const places = ["--root-prefix", join(folder, "conda"), "--prefix", join(folder, "conda/app")];
  // With the user's home, micromamba would list the environment there.
  await run(["micromamba", "create", "--yes", "--no-deps", ...channel, ...places, wanted], { env: { HOME: join(folder, "conda") } });
  await run(["cp", "-R", "conda/app/bin", "root/usr"], { cwd: folder });
}

async function make(folder: string, tag: string, recipe: Recipe): Promise<void> {
  const image = join(folder, "image");
  await unpackPackages(folder, { suites: ["trixie"], packages: [...BASE, ...(recipe.debian ?? [])] });
  if (recipe.conda !== undefined) await addConda(folder, recipe.conda);
  await run(["bash", "-ec", copying(recipe)], { cwd: folder });
  for (const [path, text] of Object.entries({ ...USERS, ...recipe.files })) {
    mkdirSync(dirname(join(image, path)), { recursive: true });
    // The package may have a link there, which leads out of the image.
    rmSync(join(image, path), { force: true });
    writeFileSync(join(image, path), text, { mode: text.startsWith("#!") ? 0o755 : 0o644 });
  }
  await run(["sh", "-ec", recipe.finish ?? ""], { cwd: image });
  await packImage(join(folder, "image.tar"), image, tag, recipe.config);
  for (const name of ["apt", "root", "conda"]) rmSync(join(folder, name), { recursive: true, force: true });
}

/** Returns a folder that has the image's files in image/, and the image in image.tar. */
export function imageFolder(name: ImageName): Promise<string> {
  const recipe: Recipe | undefined = RECIPES[name];
  if (recipe === undefined) throw new StepError(`there is no image "${name}": name one of ${Object.keys(RECIPES).join(", ")}`);
  const hash = createHash("sha256").update(JSON.stringify([recipe, copying(recipe), BASE, USERS]));
  const folder = join(ROOT, "build/images", `${name.replace(/\W.*/, "")}-${hash.digest("hex").slice(0, 8)}`);
  return makeOnce(folder, (made) => make(made, name.includes(":") ? name : `${name}:latest`, recipe));
}

/** Does what `docker pull` would. */
export async function pull(host: ImageHost, ...names: readonly ImageName[]): Promise<void> {
  for (const name of names) await host.loadImage(join(await imageFolder(name), "image.tar"));
}
