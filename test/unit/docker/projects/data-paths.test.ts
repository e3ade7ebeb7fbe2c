// Where Docker's containers have data. This process stands in for dockerd, whose files are then below its root.
// @needs linux
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import type { Listed } from "../../../../src/docker/mirror/answers.ts";
import { dataPaths, plannedDataPaths } from "../../../../src/docker/projects/data-paths.ts";
import { fileSystemAt } from "../../../../src/netns/dockerd.ts";
import type { Mount } from "../../../../src/projects/data/mounts.ts";

const folder = mkdtempSync(join(tmpdir(), "weft-volumes-"));
afterAll(() => rmSync(folder, { recursive: true }));

function volume(name: string, Destination: string, RW = true, options?: object): Mount {
  mkdirSync(join(folder, name), { recursive: true });
  if (options !== undefined) writeFileSync(join(folder, name, "opts.json"), JSON.stringify(options));
  return { Type: "volume", Source: join(folder, name, "_data"), Destination, RW };
}

const container = (Id: string, project: string, Mounts: readonly Mount[], NetworkMode = "default"): Listed => ({
  Id,
  State: "running",
  Labels: { "com.docker.compose.project": project },
  HostConfig: { NetworkMode },
  Mounts,
});

const pathsOf = (all: readonly Listed[]): (string | undefined)[] =>
  all.map((one) => dataPaths({ pid: () => process.pid }, all).get(one)?.paths[0]);

it("counts a read-only mount if a service of the same project writes there", () => {
  const app = container("app", "cloud", [volume("html", "/var/www/html")]);
  const readers = ["cloud", "backup"].map((project) => container(`of-${project}`, project, [volume("html", "/srv", false)]));
  expect(pathsOf([app, ...readers])).toEqual(["/var/www/html", "/srv", undefined]);
});

it("counts a sidecar's data for the container by whose name clients reach it", () => {
  const all = [container("vpn", "media", []), container("client", "media", [volume("config", "/config")], "container:vpn")];
  expect(pathsOf(all)).toEqual(["/config", "/config"]);
});

it("leaves out a volume on a file server, but not one whose options can't be read", () => {
  const nfs = volume("nfs", "/data", true, { MountType: "nfs", MountOpts: "addr=192.0.2.9", MountDevice: ":/export", Quota: { Size: 0 } });
  const bound = volume("bound", "/data", true, { MountType: "none", MountOpts: "bind", MountDevice: folder });
  const damaged = volume("damaged", "/data", true, { MountType: 1 });
  expect(pathsOf([nfs, bound, damaged].map((mount, at) => container(`${at}`, "shop", [mount])))).toEqual([undefined, "/data", "/data"]);
});

it("counts folders under /etc, also missing ones, but no single files", () => {
  symlinkSync("/etc/passwd", join(folder, "to-file"));
  symlinkSync(".", join(folder, "to-folder"));
  symlinkSync("loop", join(folder, "loop"));
  // A test can't create links in /etc.
  const [toFile, toFolder, loop] = ["to-folder/to-file", "to-folder", "loop"].map((name) => `/etc/..${folder}/${name}`);
  const data = ["/etc/../usr", "/etc/weft-test-missing", toFolder!, loop!];
  const sources = ["/etc", "/etc/passwd", toFile!, ...data];
  const all = sources.map((Source) => container(Source, Source, [{ Type: "bind", Source, Destination: "/data", RW: true }]));
  expect(Array.from(dataPaths({ pid: () => process.pid }, all).keys(), ({ Id }) => Id)).toEqual(data);

  const services = sources.map((source) => ({
    name: source,
    labels: {},
    mounts: [{ type: "bind", source, target: "/data", readOnly: false, volumeOptions: {} }],
    spans: true,
    sharesWith: "",
    externalNetworks: [],
  }));
  const withData = (pid: number | null): string[] =>
    [...plannedDataPaths({ pid: () => pid }, services, "")].flatMap(([name, { paths }]) => (paths.length > 0 ? name : []));
  expect(withData(process.pid)).toEqual(data);
  expect(withData(null)).toEqual(sources.slice(1));
});

it("finds a folder's file system in mountinfo", () => {
  const mountinfo = [
    "29 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw",
    "40 29 0:36 / /mnt/my\\040nas rw,relatime shared:20 - autofs systemd-1 rw,fd=52",
    "98 40 0:52 / /mnt/my\\040nas rw,relatime shared:51 - nfs4 192.0.2.9:/export rw,vers=4.2",
    "",
  ].join("\n");
  expect(["/mnt/my nas", "/mnt/my nas/films", "/mnt/my nas2"].map((path) => fileSystemAt(mountinfo, path))).toEqual([
    "nfs4",
    "nfs4",
    "ext4",
  ]);
});

it("names a volume or a folder of the project alike on all hosts", () => {
  const sourcesOf = (projectFolder: string, mount: Mount): readonly string[] => {
    const plain = container("db", "shop", [mount]);
    const one = { ...plain, Labels: { ...plain.Labels, "com.docker.compose.project.working_dir": projectFolder } };
    return dataPaths({ pid: () => null }, [one]).get(one)!.sources;
  };
  const bind = (Source: string): Mount => ({ Type: "bind", Source, Destination: "/data", RW: true });
  const named = (Name: string, root: string): Mount => ({ ...bind(`${root}/volumes/${Name}/_data`), Type: "volume", Name });
  expect(sourcesOf("/srv/shop", bind("/srv/shop/rows"))).toEqual(sourcesOf("/home/me/shop", bind("/home/me/shop/rows")));
  expect(sourcesOf("/srv/shop", bind("/srv/shop/rows"))).not.toEqual(sourcesOf("/srv/shop", bind("/srv/shop/files")));
  expect(sourcesOf("/a", named("shop_rows", "/var/lib/docker"))).toEqual(sourcesOf("/b", named("shop_rows", "/mnt/docker")));
  expect(sourcesOf("/a", named("shop_rows", "/mnt"))).not.toEqual(sourcesOf("/a", named("shop_files", "/mnt")));
});
