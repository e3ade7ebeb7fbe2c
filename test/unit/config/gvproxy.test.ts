// gvproxy's flags: as its users write them, what follows from them, and what is refused with what helps.
import { expect, it } from "vitest";
import { type GvproxyFlags, gvproxySettings } from "../../../src/config/gvproxy.ts";
import { cli } from "../../support/cli.ts";

it("reads flags with one or two dashes, and with or without =", async () => {
  const line =
    "-mtu 1400 --ssh-port=-1 -listen unix:///a -listen=unix:///b -listen-qemu unix:///q -debug -pid-file /p -deviceIP 192.168.127.9";
  const { code, gvproxy } = await cli(["gvproxy", ...line.split(" ")]);
  expect(code).toBe(0);
  expect(gvproxy).toEqual({
    ...{ mtu: 1400, sshPort: -1, listen: ["unix:///a", "unix:///b"], listenQemu: "unix:///q", debug: true, pidFile: "/p" },
    deviceIP: "192.168.127.9",
  });
  expect((await cli(["gvproxy", "-version"])).stdout).toMatch(/^gvproxy version v\d/);
  expect(await cli(["gvproxy", "-nothing"])).toMatchObject({ code: 2, stderr: expect.stringContaining("unknown option '--nothing'") });
});

it("has gvproxy's defaults", () => {
  expect(gvproxySettings({})).toEqual({
    ...{ listen: [], services: null, qemuSocket: null, vfkitSocket: null, stdio: false, mtuBytes: 1500, sshPort: 2222 },
    ...{ subnet: "192.168.127.0/24", gateway: "192.168.127.1", machine: "192.168.127.2", host: "192.168.127.254" },
    ...{ unixForwards: [], pidFile: null, notification: null, debug: false, linkLocal: false },
  });
  const { gateway, machine, host } = gvproxySettings({ subnet: "10.1.2.64/28", deviceIP: "10.1.2.70" });
  expect([gateway, machine, host]).toEqual(["10.1.2.65", "10.1.2.70", "10.1.2.78"]);
});

it("takes sockets and ports for the API", () => {
  const listen = ["unix:///run/api", "tcp://127.0.0.1:7777", "tcp://localhost:1", "tcp://:2"];
  expect(gvproxySettings({ listen }).listen).toEqual([
    { path: "/run/api" },
    ...[["127.0.0.1", 7777] as const, ["127.0.0.1", 1] as const, ["0.0.0.0", 2] as const].map(([address, port]) => ({ address, port })),
  ]);
});

it.each<[GvproxyFlags, RegExp]>([
  [{ listenBess: "unixpacket:///a" }, /^-listen-bess: .* use -listen-qemu/],
  [{ listenVpnkit: "unix:///a" }, /^-listen-vpnkit .* use -listen-qemu/],
  [{ notification: "/a" }, /^-notification \/a: use unix:\/\/\/PATH/],
  [{ pcap: "/a" }, /^-pcap .*`weft capture -w FILE gvproxy`/],
  [{ config: "/a" }, /^-config .*: set its settings with flags/],
  [{ listen: ["vsock://:1024"] }, /^-listen vsock:\/\/:1024: vsock isn't supported: use unix/],
  [{ listen: ["/a"] }, /^-listen \/a: use unix:\/\/\/PATH/],
  [{ listenVfkit: "unix:///a" }, /^-listen-vfkit unix:\/\/\/a: use unixgram:\/\/\/PATH/],
  [{ listenQemu: "unix://a" }, /^-listen-qemu unix:\/\/a: use unix:\/\/\/PATH/],
  [{ sshPort: 22 }, /^-ssh-port 22: use a port between 1024 and 65535, or -1/],
  [{ subnet: "fd00::/64" }, /^-subnet fd00::\/64: use an IPv4 subnet/],
  [{ subnet: "10.0.0.0/30" }, /^-subnet 10\.0\.0\.0\/30 is too small/],
  [{ deviceIP: "10.0.0.1" }, /^-deviceIP 10\.0\.0\.1: use an address in subnet 192\.168\.127\.0\/24/],
  [{ hostIP: "192.168.127.255" }, /^-hostIP 192\.168\.127\.255: use an address .* not the first or last one/],
  [{ gatewayIP: "x" }, /^-gatewayIP x: use an IPv4 address/],
  [{ hostIP: "192.168.127.2" }, /192\.168\.127\.2, 192\.168\.127\.2: use a different address for each/],
  [{ forwardSock: ["/a"], forwardDest: ["/b"] }, /^-forward-sock, .* belong together/],
])("refuses %j", (flags, message) => {
  expect(() => gvproxySettings(flags)).toThrow(message);
});
