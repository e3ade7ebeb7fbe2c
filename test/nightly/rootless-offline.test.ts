// A laptop whose daemon without root starts offline, as in a train.
import { afterAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { User } from "../support/rootless.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

const answers = async (from: Host, address: string): Promise<boolean> =>
  (await from.execute(["curl", "-s", "-m", "3", "-o", "/dev/null", "-w", "%{http_code}", `http://${address}:8080/`])).stdout === "200";

it("publishes ports on the laptop, and reaches the outside once there is one", async () => {
  const [laptop, cafe] = [await lab.host("laptop"), await lab.host("cafe")];
  const ann = await User.on(lab, laptop);
  await ann.startWeft();
  const server = ["--", "/usr/bin/python3", "-m", "http.server", "80"];
  expect(await ann.try("weft/bin/weft", "run", "-d", "--name", "web", "-p", "8080:80", ...server)).toMatchObject({ code: 0 });
  await eventually("the port answers on the laptop", () => answers(laptop, "127.0.0.1"));

  await lab.wire([laptop, "eth0", "192.0.2.1/24"], [cafe, "eth0", "192.0.2.2/24"]);
  await laptop.ip("route add default via 192.0.2.2");
  cafe.background(["/usr/bin/python3", "-m", "http.server", "8080"]);
  const fromSandbox = ["weft/bin/weft", "exec", "web", "--", "curl", "-s", "-f", "-m", "3", "-o", "/dev/null", "http://192.0.2.2:8080/"];
  await eventually("the sandbox reaches the outside", async () => (await ann.try(...fromSandbox)).code === 0, 30_000);
  await eventually("the port answers outside", () => answers(cafe, "192.0.2.1"));
  expect(await answers(laptop, "127.0.0.1")).toBe(true);
  expect(await ann.try("weft/bin/weft", "rm", "-f", "web")).toMatchObject({ code: 0 });
});
