// A daemon in a user namespace with 65,536 IDs, as in an unprivileged LXC container. Unlike a rootless daemon, it isn't told so.
import { writeFileSync } from "node:fs";
import { afterAll, expect, test } from "vitest";
import { Daemon, WEFT } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

// A front door is such a sandbox, too.
test("a program with an allowlist starts, and any group may ping and use low ports", async () => {
  const host = await lab.host("h");
  const container = lab.background(host, ["unshare", "--user", "--net", "--mount", "sh", "-c", "echo ready; exec sleep infinity"]);
  await container.until(/ready/);
  for (const map of ["uid_map", "gid_map"]) writeFileSync(`/proc/${container.pid}/${map}`, "0 0 65536");
  const inside = ["nsenter", "--target", String(container.pid), "--user", "--net", "--mount"];
  await host.must([...inside, "sh", "-ec", "ip link set lo up; mount -t sysfs sysfs /sys"]);
  const daemon = await Daemon.start(lab, host, { by: inside });

  const settings = ["ip_unprivileged_port_start", "ping_group_range"].map((name) => `/proc/sys/net/ipv4/${name}`);
  const run = [WEFT, "run", "--rm", "--egress", "none", "--", "cat", ...settings];
  const { stdout, stderr } = await host.execute([...inside, "env", `WEFT_SOCKET=${daemon.socket}`, ...run]);
  expect(stdout.trim(), stderr).toBe("0\n0\t65535");
  // Newer kernels have nf_tables, but refuse some of its rules here.
  expect(stderr).not.toContain("modprobe");
});
