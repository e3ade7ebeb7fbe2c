// What users meet with `weft project apply`, on a stock machine.
import { expect, it } from "vitest";
import type { Suite } from "../stock/stock-systems.ts";
import { commandsIn, expectRefused, type StockProject, useProjects } from "./projects.ts";

const APPLY = "weft project apply --yes";

const fileWith = (network: string, web = ""): string => `services:
  web: { image: nginx, ports: ["8080:80"], ${web} }
  db: { image: redis, volumes: ["/data"] }
  idle: { image: busybox }
networks:
  default: { driver: weft, ${network} }
`;

export function applyingStories(suite: Suite): void {
  const projects = useProjects(suite);
  const start = (name: string, file: string): Promise<StockProject> =>
    projects.start(
      name,
      { "compose.yaml": file },
      "docker compose up -d && docker compose exec db sh -c 'echo row > /data/rows' && docker compose stop idle",
    );
  const inspected = (project: StockProject, format: string): Promise<string> =>
    project.must(`docker network inspect -f '${format}' ${project.name}_default`);

  async function expectWorks(project: StockProject): Promise<void> {
    const { host } = projects;
    expect(await project.must("docker compose exec db cat /data/rows; docker compose exec web wget -qO- http://db:6379/")).toBe(
      "row\nhello",
    );
    expect(await host.lan.visit(`http://${host.address}:8080/`)).toBe("hello 200");
  }

  it("applies other options and IPv6, keeps all else, and leaves Compose nothing to change", async () => {
    await projects.host.must("docker network create gap");
    const shop = await start("shop", fileWith(""));
    await projects.host.must("docker network rm gap");
    expect(await shop.must(APPLY)).toContain("has no changed network settings");
    const kept = await shop.kept();
    const options = 'driver_opts: { com.docker.network.driver.mtu: "1400" }';
    await shop.write("compose.yaml", fileWith(options));
    const files = await shop.files();
    const [, advised] = /run `(.*)`/.exec(await shop.must("weft project convert --yes"))!;
    expect(await projects.host.must(`echo y | ${advised}`)).toContain("shop_default: com.docker.network.driver.mtu: not set -> 1400");
    expect(await shop.must("docker compose exec web cat /sys/class/net/eth0/mtu")).toBe("1400");
    expect(await shop.kept()).toEqual(kept);
    expect(await shop.files()).toBe(files);

    const subnet = await inspected(shop, "{{range .IPAM.Config}}{{.Subnet}}{{end}}");
    await shop.write("compose.yaml", fileWith(`${options}, enable_ipv6: true, ipam: { config: [{ subnet: "fd00:77::/64" }] }`));
    await shop.must(APPLY);
    expect((await inspected(shop, "{{range .IPAM.Config}}{{.Subnet}} {{end}}")).split(" ").sort()).toEqual([subnet, "fd00:77::/64"]);
    await expectWorks(shop);
    const applied = await shop.fingerprint();
    await shop.must(`docker compose up -d web db && ${APPLY}`);
    expect(await shop.fingerprint()).toBe(applied);
  });

  it("recreates a named network from any folder, with its subnet or another", async () => {
    await projects.host.must("docker network create gap");
    const shop = await start("named", fileWith(""));
    await projects.host.must("docker network rm gap");
    const id = await inspected(shop, "{{.Id}}");
    const kept = await shop.kept();
    await projects.host.must(`${APPLY} --network named_default`);
    expect(await inspected(shop, "{{.Id}}")).not.toBe(id);
    expect(await shop.kept()).toEqual(kept);
    expect(await projects.host.must(`${APPLY} --network named_default --new-subnet`)).toContain("no longer has");
    await expectWorks(shop);
    expect(await expectRefused(shop, `${APPLY} --network nowhere`)).toContain("`docker network ls`");
    expect(await expectRefused(shop, `${APPLY} --network bridge`)).toContain("no Compose project has created");
    expect(await expectRefused(shop, `${APPLY} named --network bridge`)).toContain("its files define no network bridge");
  });

  const withSubnet = (third: number, web = ""): string =>
    fileWith(`ipam: { config: [{ subnet: 10.77.${third}.0/24 }] }`, `networks: { default: { ipv4_address: 10.77.${third}.99 } }, ${web}`);

  it("moves a subnet with its fixed addresses, and restores both and the lists if that fails", async () => {
    const needsRouter = `init: true, command: "sh -c 'ping -c 1 -W 2 192.0.2.254 && exec serve 80'"`;
    const shop = await start("moved", withSubnet(1, needsRouter));
    await expect.poll(() => projects.host.lan.visit(`http://${projects.host.address}:8080/`), { timeout: 30_000 }).toBe("hello 200");
    const kept = await shop.kept();
    await shop.write("compose.yaml", withSubnet(2, `${needsRouter}, labels: { weft.egress: "db:6379" }`));
    const files = await shop.files();
    const { code, output } = await shop.type(APPLY);
    expect(output).toMatch(/is back in its previous state, and works.*Its files still have the new settings/s);
    expect(code).toBe(1);
    expect(await shop.kept()).toEqual(kept);
    expect(await shop.files()).toBe(files);
    await expectWorks(shop);

    await shop.write("compose.yaml", withSubnet(2, needsRouter));
    await shop.must(APPLY);
    expect(await shop.must("docker compose exec db nslookup -type=a web.")).toContain("10.77.2.99");
    await expectWorks(shop);
  });

  it("goes back from an option that Weft refuses", async () => {
    const shop = await start("misspelt", fileWith('driver_opts: { weft.fdb.limit: "100" }'));
    const kept = await shop.kept();
    await shop.write("compose.yaml", fileWith('driver_opts: { weft.fdb.limit: "many" }'));
    expect((await shop.type(APPLY)).output).toMatch(/is back in its previous state, and works.*many/s);
    expect(await inspected(shop, "{{.Options}}")).toContain("weft.fdb.limit:100");
    expect(await shop.kept()).toEqual(kept);
    await expectWorks(shop);
  });

  it("refuses a new name, and prints the steps for it", async () => {
    const subnet = "ipam: { config: [{ subnet: 10.78.0.0/24 }] }";
    const shop = await start("renamed", fileWith(subnet));
    await shop.write("compose.yaml", fileWith(`name: other, ${subnet}`));
    await shop.must(commandsIn(await expectRefused(shop, APPLY))[0]!);
    expect(await shop.must("docker network inspect -f '{{len .Containers}}' other")).toBe("3");
    await expectWorks(shop);
  });

  it("deploys no other change, and prints the steps that do", async () => {
    const shop = await start("mixed", fileWith(""));
    await shop.write("compose.yaml", fileWith('driver_opts: { weft.fdb.limit: "100" }', "restart: always"));
    const said = await expectRefused(shop, APPLY);
    expect(said).toContain("web: its `restart` is no, but always in the files");
    await shop.must(commandsIn(said)[0]!);
    expect(await inspected(shop, "{{.Options}}")).toContain("weft.fdb.limit:100");
    await expectWorks(shop);
  });
}
