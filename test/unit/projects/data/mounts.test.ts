// Which mounts are data, as docs/data-owners.md lists them.
import { expect, it } from "vitest";
import { isData, mayHang } from "../../../../src/projects/data/mounts.ts";

/** As in Compose: "SOURCE:TARGET[:ro]". A source without a slash is a volume. */
function hasData(text: string, fileSystem: string | null = "ext4"): boolean {
  const [source = "", Destination = "", mode] = text.split(":");
  const isVolume = !source.startsWith("/");
  const Source = isVolume ? `/var/lib/docker/volumes/${source}/_data` : source;
  const isFile = (path: string): boolean => /\.(conf|sqlite)$/.test(path);
  return isData({ Type: isVolume ? "volume" : "bind", Source, Destination, RW: mode !== "ro" }, () => fileSystem, isFile);
}

it.each([
  "data:/var/lib/postgresql/data",
  "/home/ann/shop/uploads:/uploads",
  "/home/ann/pihole:/etc/pihole",
  "/home/ann/app.sqlite:/app/app.sqlite",
  "/etcd:/data",
  "/etc/gitea:/data",
  "/var/lib/docker/volumes/shop_data/_data:/data",
  "kafka:/tmp/kafka-logs",
  "blog:/var/blogs",
])("%s is data", (text) => {
  expect(hasData(text)).toBe(true);
});

it.each([
  "data:/data:ro",
  "/:/host",
  "/var/run/docker.sock:/var/run/docker.sock",
  "/etc/localtime:/etc/localtime",
  "/etc/timezone:/etc/timezone",
  "/etc/nginx/nginx.conf:/etc/nginx/nginx.conf",
  "/etc/gitea:/data:ro",
  "/etc:/host/etc",
  "/etc/:/host/etc",
  "/var/lib/docker/:/var/lib/docker",
  "/var/log:/host/log",
  "/lib/modules:/lib/modules",
  "logs:/var/log/nginx",
  "/home/ann/logs:/app/logs",
  "models:/root/.cache",
  "scratch:/tmp",
  "sockets:/run/php",
])("%s isn't", (text) => {
  expect(hasData(text)).toBe(false);
});

it.each([
  ["nfs4", false],
  ["cifs", false],
  ["fuse.rclone", false],
  ["fuse.mergerfs", true],
  ["zfs", true],
  [null, true],
])("a folder on %s is data: %s", (fileSystem, expected) => {
  expect(hasData("/mnt/share:/data", fileSystem)).toBe(expected);
});

it("looks at files only on local file systems", () => {
  const types = ["ext4", "overlay", "tmpfs", "nfs4", "cifs", "fuse.mergerfs", "autofs", null];
  expect(types.filter((type) => !mayHang(type))).toEqual(["ext4", "overlay", "tmpfs"]);
});
