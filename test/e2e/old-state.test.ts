// A state directory from an earlier version can be opened without a conversion: every object looks as in that version, and its sandboxes
// work. The folders in test/fixtures have the names of the commits whose daemons wrote them; make.sh says how.
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { Lab, must } from "../support/hosts.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

/** Records contain absolute paths, so the directory gets its old path, on a file system that only the daemon sees. */
const PLACE = `mount -t tmpfs weft-test /srv && tar --extract --gzip --file "$0" --directory /srv
  touch /srv/given && unshare --net=/srv/given true && exec "$@"`;

test.each(["state-a31d310"])("%s", async (name) => {
  const archive = join(ROOT, "test", "fixtures", name, "state.tar.gz");
  const objects = await must(["tar", "--extract", "--gzip", "--to-stdout", "--file", archive, "objects.json"]);
  const [host, far] = [await lab.host("h"), await lab.host("far")];
  await lab.wire([host, "up0", "10.78.0.1/24"], [far, "up0", "10.78.0.2/24"]);
  await lab.wire([host, "up1"], [far, "up1"]);
  const daemon = await Daemon.start(lab, host, {
    by: ["unshare", "--mount", "sh", "-c", PLACE, archive],
    underlayAddress: "10.78.0.1",
    args: ["--state-dir", "/srv/weft"],
  });
  const before = JSON.parse(
    objects
      .replaceAll(/"\/proc\/\d+\//g, `"/proc/${daemon.pid}/`) // the host's stack, by the daemon's pid
      // Sentences for people may change.
      .replace(
        "is encrypted and peer 10.78.0.2 has no keys: it is left out;",
        "is encrypted, but peer 10.78.0.2 has no keys, so it gets no traffic:",
      ),
  );
  const ids = (objects: { readonly Id: string }[]) => objects.map(({ Id }) => Id);
  expect({
    networks: await daemon.json("network", "inspect", ...ids(before.networks)),
    sandboxes: await daemon.json("sandbox", "inspect", ...ids(before.sandboxes)),
    peers: await daemon.json("peer", "ls"),
  }).toMatchObject(before);
  expect(await daemon.json("status")).toMatchObject({ Networks: before.networks.length, Sandboxes: before.sandboxes.length });
  expect(daemon.log).not.toMatch(/ERROR|"error"/);

  const { namespacePath } = await daemon.sandbox("web");
  const ping = ["ping", "-c", "1", "-w", "10"];
  await must(["nsenter", "--target", String(daemon.pid), "--mount", "nsenter", `--net=${namespacePath}`, ...ping, "10.90.0.1"]);
});
