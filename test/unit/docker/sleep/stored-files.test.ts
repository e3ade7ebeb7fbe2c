// Which lines of `docker diff` keep a container awake. This process stands in for the container, so none of the paths can be examined.
// test/nightly/docker-sleep-awake.test.ts has real files.
// @needs linux
import { expect, it } from "vitest";
import type { DockerApi } from "../../../../src/docker/mirror/api.ts";
import { storedFile } from "../../../../src/docker/sleep/stored-files.ts";

function storedAmong(changes: () => Promise<unknown>): Promise<string | null> {
  const api = { get: async (path: string) => (path.endsWith("/changes") ? await changes() : { Image: "app" }), find: async () => null };
  return storedFile(api as unknown as DockerApi, "app", process.pid);
}

const afterAdding = (Path: string): Promise<string | null> => storedAmong(async () => [{ Path, Kind: 1 }]);

it.each([
  "/etc/nginx/conf.d/default.conf",
  "/etc/passwd-",
  "/app/server2.log",
  "/var/cache/nginx/client_temp",
  "/usr/local/apache2/logs/httpd.pid",
  "/usr/local/lib/python3.13/__pycache__/os.cpython-313.pyc",
  "/root/.npm/_update-notifier-last-checked",
  "/app/.next/cache/images/a.webp",
  "/tmp/sess_3f2a9c",
  "/run/s6/container_environment/PUID",
  "/root/.bash_history",
  "/proc",
])("ignores %s", async (path) => {
  expect(await afterAdding(path)).toBeNull();
});

it.each([
  "/app/db.sqlite3",
  "/var/www/html/uploads/cat.jpg",
  "/app/blog/post",
  "/app/catalog",
  "/app/run/results.csv",
  "/etc/pihole/gravity.db",
  "/etc/wireguard/wg0.conf",
  "/app/leveldb/000003.log",
  "/app/logs/diary.sqlite",
])("counts %s", async (path) => {
  expect(await afterAdding(path)).toBe(path);
});

it("takes Docker's null for no changes, but not its failure", async () => {
  expect(await storedAmong(async () => null)).toBeNull();
  await expect(storedAmong(() => Promise.reject(new Error("timeout")))).rejects.toThrow("timeout");
});
