// Steps in each syntax. What messages advise is carried out in test/unit/docker/networks/networks.test.ts and test/unit/cni/cni.test.ts, and by Docker
// and Compose themselves in test/nightly/docker-remedies.test.ts.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { invalidArgument } from "../../../src/base/errors.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { command, label, option, parted, remedy, render, renderForDocker, say, spell } from "../../../src/base/phrase.ts";
import { pasted } from "../../support/diagnostics.ts";

it.each([
  [
    option("driver", "macvlan"),
    "-d macvlan",
    "-o weft.driver=macvlan",
    { driver_opts: { "weft.driver": "macvlan" } },
    { driver: "macvlan" },
  ],
  [option("parent", "eth0"), "-o parent=eth0", "-o parent=eth0", { driver_opts: { parent: "eth0" } }, { options: { parent: "eth0" } }],
  [option("encrypted", ""), "--opt encrypted", "--opt encrypted", { driver_opts: { encrypted: "" } }, { options: { encrypted: "" } }],
  [
    option("subnet", "fd00::/64"),
    "--subnet fd00::/64",
    "--subnet fd00::/64",
    { ipam: { config: [{ subnet: "fd00::/64" }] } },
    { subnets: ["fd00::/64"] },
  ],
  [option("ipv6"), "--ipv6", "--ipv6", { enable_ipv6: true }, { ipv6: true }],
  [
    option("host-prefix", "26"),
    "--host-prefix 26",
    "-o weft.range.ipv4=26",
    { driver_opts: { "weft.range.ipv4": "26" } },
    { options: { "weft.range.ipv4": "26" } },
  ],
])("spells %j for each reader", (step, weft, docker, compose, cni) => {
  expect([spell(step, "weft"), spell(step, "docker")]).toEqual([weft, docker]);
  expect([pasted(spell(step, "compose")), JSON.parse(`{${spell(step, "cni")}}`)]).toEqual([compose, cni]);
});

it("spells a label as Weft's flag, Docker's flag and YAML", () => {
  const step = label("weft.sleep", "10m,pause");
  expect([spell(step, "weft"), spell(step, "docker")]).toEqual(["--sleep 10m,pause", "--label weft.sleep=10m,pause"]);
  expect(pasted(spell(step, "compose"))).toEqual({ labels: { "weft.sleep": "10m,pause" } });
});

it("gives Compose one key for two driver options", () => {
  const refusal = renderForDocker(say`use ${option("driver", "macvlan")} ${option("parent", "br0")}`);
  expect(pasted(refusal.split("`")[1]!)).toEqual({ driver_opts: { "weft.driver": "macvlan", parent: "br0" } });
});

it("keeps an error's steps and remedy in the message that quotes it", () => {
  const error = invalidArgument(say`it has no IPv6: ${remedy`add ${option("ipv6")}, or run ${command("weft network ls -q")}`}`);
  expect(error.message).toBe("it has no IPv6: add --ipv6, or run `weft network ls -q`");
  expect(parted(say`shop: ${error}`, "compose")).toEqual(["shop: it has no IPv6", "add `enable_ipv6: true`, or run `weft network ls -q`"]);
  expect(renderForDocker(error.phrase)).toBe(`${error.message} (in a Compose file: \`enable_ipv6: true\`)`);
  expect(render(say`shop: ${new Error("-d is taken")}`, "cni")).toBe("shop: -d is taken");
});

it("messages about new networks have their flags as options, so that no reader gets Weft's", () => {
  const flags = ["src/drivers", "src/ipam", "src/controller/changes/networks"].flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".ts"))
      .flatMap((name) => {
        const code = readFileSync(join(ROOT, folder, name), "utf8").replace(
          /^\s*(\/\/|\/?\*|doc:).*$|\\`\w.*?\\`|(command|flag)\(.*|\(--\w+\./gm,
          "",
        );
        return (code.match(/(?<=[ "`(])(--[a-z][a-z0-9-]+|-[do] (?!parent interface))/g) ?? []).map((flag) => flag.trim());
      }),
  );
  // A sandbox's --network is a container's too. The others are those of `docker network create`, and of `weft daemon`.
  const shared = ["--ipam-driver", "--ipv4", "--network", "--underlay-address", "--set"];
  expect(flags.filter((flag) => !shared.includes(flag))).toEqual([]);
});
