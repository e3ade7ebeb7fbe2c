// Which stopped containers a change of their network starts, because Weft has kept them down.
import { expect, it } from "vitest";
import type { Config, ServiceConfig } from "../../../../src/cli/compose/config.ts";
import { type Container, serviceOf } from "../../../../src/cli/compose/docker.ts";
import { beforeOf, type Plan, startedOn } from "../../../../src/cli/converting/plan.ts";
import { unstartedAmong } from "../../../../src/cli/converting/unstarted.ts";
import { container } from "../../../support/converting/answers.ts";

const REFUSAL = "failed to set up container networking: remote: service shop/vpn: weft.egress can't restrict this container";

const down = (service: string, Status = "created", error = ""): Container => ({
  ...container(service),
  State: { Status, Running: false, ExitCode: 0, Error: error, StartedAt: "" },
});

const VPN = down("vpn", "created", REFUSAL);
const AFTER_VPN = { depends_on: { vpn: {} } };
const unstarted = (services: Config["services"], ...containers: Container[]): string[] =>
  unstartedAmong({ services }, containers).map(serviceOf);

it.each<[string, ServiceConfig, Container, boolean]>([
  ["a sidecar", { network_mode: "service:vpn" }, down("app"), true],
  ["a sidecar that names the container", { network_mode: "container:shop-vpn-1" }, down("app"), true],
  ["a sidecar after a reboot", { network_mode: "service:vpn" }, down("app", "exited", "cannot join network namespace"), true],
  ["a dependant", AFTER_VPN, down("app"), true],
  ["a dependant that its user has stopped", AFTER_VPN, down("app", "exited"), false],
  ["a dependant that runs", AFTER_VPN, container("app"), false],
  ["a dependant with a profile", { ...AFTER_VPN, profiles: ["tools"] }, down("app"), false],
  ["an unrelated container", {}, down("app"), false],
  ["a container that Docker has refused", {}, down("app", "created", "port is already allocated"), false],
])("beside a refused container, decides on %s", (_, app, one, isStarted) => {
  expect(unstarted({ vpn: {}, app }, VPN, one)).toEqual(isStarted ? ["vpn", "app"] : ["vpn"]);
});

it("follows a chain of dependants, but none from a container that its user has stopped", () => {
  const services = { vpn: {}, app: AFTER_VPN, web: { depends_on: { app: {} } } };
  expect(unstarted(services, down("web"), down("app"), VPN)).toEqual(["web", "app", "vpn"]);
  expect(unstarted(services, down("web"), down("app"), down("vpn", "exited"))).toEqual([]);
});

it("doesn't need them on the way back", async () => {
  const containers = [container("db"), VPN, down("app"), down("old", "exited")].map((one) =>
    beforeOf(one, { mayClose: true, maySleep: false, isAsleep: false, isUnstarted: ["vpn", "app"].includes(serviceOf(one)) }),
  );
  const plan = { containers: await Promise.all(containers) } as Plan;
  expect(startedOn(plan, "to").map(({ service, unstarted }) => [service, unstarted])).toEqual([
    ["db", undefined],
    ["vpn", "refused"],
    ["app", "waiting"],
  ]);
  expect(startedOn(plan, "from").map(({ service }) => service)).toEqual(["db"]);
});
