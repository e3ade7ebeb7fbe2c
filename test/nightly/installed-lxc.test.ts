// The Debian packages in a user namespace, as in an unprivileged LXC container. It has no AppArmor profile and no seccomp filter.
import { expect, it } from "vitest";
import { installationJourney, WAITING } from "../support/stock/installation-journey.ts";
import { BY_APT } from "../support/stock/installations.ts";

installationJourney({ ...BY_APT, machine: { isLxc: true } }, (machine) => {
  it("leaves port 53 to a container, and names those that it can't observe", async () => {
    const a = machine();
    const server = "httpd -h /www -p 53 && wget -qO- http://web http://127.0.0.1:53";
    expect(await a.must(`docker run --rm --network shop_default busybox sh -c '${server}'`)).toBe("hello\nhello");
    await a.must("docker run -d --name plain busybox");
    await expect.poll(() => a.must("weft connections --since 1h"), WAITING).toContain("can't record the traffic of plain, because BPF");
  });

  it("tells the group docker how to get a TUN device", async () => {
    const a = machine();
    await a.must("cd shop && docker compose down && sudo touch /etc/without-tun");
    await a.system.reboot();
    expect((await a.type("weft status")).output).toContain("pct set ID --dev0 /dev/net/tun");
    await a.must("sudo rm /etc/without-tun");
    await a.system.reboot();
    expect(await a.must("weft status")).toMatch(/^state +serving/);
  });
});
