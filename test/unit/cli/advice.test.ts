// What a first user types by mistake, and whether the answer leads to what works.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

let api: ServedApi;
const weft = (line: string) => cli(line.split(" "), { socketPath: api.socketPath });

beforeAll(async () => {
  api = await serveApi();
  for (const line of [
    "network create shop",
    "network create -d ipvlan -o parent=eth0 --subnet 192.0.2.0/24 --gateway 192.0.2.254 --ip-range 192.0.2.128/26 lan",
    "service create --network shop web",
    "sandbox create --network shop api",
    "sandbox create --network lan nas",
  ])
    expect(await weft(line)).toMatchObject({ code: 0 });
});
afterAll(() => api.close());

it.each([
  ["network create -d macvlan -o parent=eth0.7 --ipam-driver dhcp office", "with -o weft.dhcp=true"],
  ["network create -d macvlan -o parent=wlan9 office", "use one of eth0, or NAME.VLAN"],
  ["network create --label weft.docker=yes office", 'invalid value "yes" for weft.docker: use true or false'],
  [
    "sandbox create -l weft.egress=none --network shop",
    "the label weft.egress would restrict nothing on a sandbox: remove it, and use --egress",
  ],
  ["service create --network shop -l weft.ingress=none db", "restrict nothing on a service: remove it, and use --ingress for its members"],
  ["service update --label-add weft.egres=none web", "restrict nothing on a service: remove it, and use --egress for its members"],
  ["network create --label weft.egres=none office", "rename it to weft.egress"],
  ["network create --label weft.egress=none -o weft.egress=a.test office", "two values for weft.egress"],
  ["service update --domain shop.internal web", "use --domain-add or --domain-rm"],
  ["service update -p 8080:80 web", "use --publish-add or --publish-rm"],
  ["sandbox update --publish=8080:80 api", "use --publish-add or --publish-rm"],
  ["domain add shop.internal web", "weft service update --domain-add NAME SERVICE"],
  ["domain rm shop.internal", "weft service update --domain-rm NAME SERVICE"],
  ["run --domain shop.internal -- true", "only services have this option"],
  ["sandbox create --network shop --ip DHCP pc", "network shop has no DHCP server"],
  ["sandbox create --network lan --ip6 dhcp pc", "Weft has no DHCPv6 client"],
  ["service update --sleep off web", "--no-sleep"],
  ["--socket ssh://db-1 ps", "it only has a Unix socket"],
])("refuses weft %s", async (line, advice) => {
  const { code, stderr } = await weft(line);
  expect(stderr).toContain(advice);
  expect(code).not.toBe(0);
});

it.each([
  ["fault add --rate 5mbit", "weft sandbox update --bandwidth 5mbit api"],
  ["service sleep web", "weft service update --sleep 10m web"],
  ["service create --network shop --sleep 1h -p 8087:80 docs", "weft service update --wake-by 192.168.0.0/16 docs"],
  ["service wake web", "weft service update --no-sleep web"],
])("answers weft %s with a command that works", async (line, expected) => {
  const [, advised = ""] = /`(.*?)`/.exec((await weft(line)).stderr) ?? [];
  expect(advised.replace("SANDBOX", "api").replace("NAME", "web")).toBe(expected);
  expect(await weft(expected.slice("weft ".length))).toMatchObject({ code: 0 });
});

it.each([
  ["service update --sleep 10 web", "--sleep 10 means 10 seconds: for minutes write 10m"],
  ["service create --network shop --sleep 1d -p 8080:80 wiki", "port 8080 refuses connections from other machines"],
  ["service update --publish-add 8081:80 wiki", "refuses connections from other machines"],
  ["sandbox create --network lan -p 8082:80", "ports aren't published on ipvlan network lan"],
  ["sandbox update --publish-add 8083:80 nas", "ports aren't published on ipvlan network lan"],
  ["sandbox create -l weft.service=web --network shop", "the label weft.service has no effect on a sandbox: use --service"],
  ["sandbox create -l weft.domain=shop.internal --network shop", "use --domain for a service"],
  ["sandbox create -l weft.bandwith=5mbit --network shop", "use weft.bandwidth"],
  ["service create --network shop -l weft.sleep=10m blog", "the label weft.sleep has no effect on a service: use --sleep"],
  ["service update --label-add weft.advertize=true web", "use weft.advertise"],
  ["network create --label weft.bandwidth=5mbit one", "use --bandwidth for a sandbox or a service"],
])("warns of weft %s", async (line, warning) => {
  expect(await weft(line)).toMatchObject({ code: 0, stderr: expect.stringContaining(warning) });
});

it.each([
  "service create --network shop --sleep 1h --wake-by none -p 8084:80 quiet",
  "service create --network shop --sleep 1h -p 127.0.0.1:8085:80 local",
  "sandbox create --network lan --network shop,gw-priority=1 -p 8086:80 -l weft.bandwidth=5mbit -l team=a",
  "network create --docker three",
  "network create --label weft.egress=none two",
])("doesn't warn of weft %s", async (line) => {
  expect(await weft(line)).toMatchObject({ code: 0, stderr: "" });
});

it("warns of a space at the end of a password", async () => {
  const path = join(api.folder, "password");
  writeFileSync(path, "secret \n", { mode: 0o600 });
  expect((await weft(`service update --password-add ann=@${path} web`)).stderr).toContain(
    "the password of ann starts or ends with a space",
  );
});
