// Docker's texts for a start that failed. test/nightly/docker-outage.test.ts and test/nightly/docker-outages.test.ts have a real Docker.
import { expect, it } from "vitest";
import { FailedStarts, isCalledOff, isOfOutage } from "../../../../src/docker/containers/failed-starts.ts";
import type { DockerContext } from "../../../../src/docker/host.ts";

const CREATE = "failed to create endpoint web on network shop";
const SETUP = "failed to set up container networking";
const OLD_URL = "http://%2Frun%2Fdocker%2Fplugins%2Fweft.sock";
const NEW_URL = "http://plugin.moby.localhost";
const NO_SOCKET = "dial unix /run/docker/plugins/weft.sock: connect: no such file or directory";

it.each([
  // 20.10
  `${CREATE}: Post "${OLD_URL}/NetworkDriver.CreateEndpoint": ${NO_SOCKET}`,
  `Post "${OLD_URL}/IpamDriver.RequestAddress": EOF`,
  'failed to add endpoint: plugin "weft" not found',
  // 26
  `${CREATE}: Post "${NEW_URL}/NetworkDriver.CreateEndpoint": read unix @->/run/docker/plugins/weft.sock: read: connection reset by peer`,
  `failed to add endpoint: legacy plugin: Post "${NEW_URL}/Plugin.Activate": dial unix /run/docker/plugins/weft.sock: connect: connection refused`,
  `Post "${NEW_URL}/NetworkDriver.Join": EOF`,
  // 28
  `${SETUP}: ${CREATE}: Post "${NEW_URL}/NetworkDriver.CreateEndpoint": ${NO_SOCKET}`,
  `${SETUP}: Post "${NEW_URL}/IpamDriver.RequestAddress": ${NO_SOCKET}`,
  `${SETUP}: failed to add endpoint: plugin "weft" not found`,
  `${SETUP}: endpoint with name web already exists in network shop`,
  `${SETUP}: ${CREATE}: remote: Weft has been starting for 10 s: try again when \`weft status\` answers`,
])("blames Weft's absence for: %s", (error) => {
  expect(isOfOutage(error, "weft", ["shop"])).toBe(true);
});

it.each([
  "",
  `${SETUP}: driver failed programming external connectivity on endpoint gateway_1: Bind for 0.0.0.0:80 failed: port is already allocated`,
  `${SETUP}: remote: Docker chose 10.1.0.2, which sandbox db already uses`,
  `${SETUP}: endpoint with name web already exists in network other`,
  `${SETUP}: failed to add endpoint: plugin "weave" not found`,
  `${CREATE}: Post "${NEW_URL}/NetworkDriver.CreateEndpoint": ${NO_SOCKET.replace("weft", "weave")}`,
  `Post "${OLD_URL.replace("weft", "weave")}/NetworkDriver.Join": EOF`,
  `error while mounting volume: Post "${NEW_URL}/VolumeDriver.Mount": EOF`,
])("doesn't for: %s", (error) => {
  expect(isOfOutage(error, "weft", ["shop"])).toBe(false);
});

it.each([
  ["runs by now", "running", undefined, true],
  ["waits for Weft", "exited", {}, true],
  ["was stopped by its user", "exited", undefined, false],
  ["has a wrong label", "exited", { whyRefused: "a wrong label" }, false],
])("takes over the failed start of a sidecar, or not, whose owner %s", (_, Status, record, hasFailed) => {
  const sidecar = { Status: "exited", Error: "cannot join network of a non running container: vpn" };
  const context = {
    driver: "weft",
    networkName: String,
    docker: { known: (id: string) => ({ State: id === "vpn" ? { Status } : sidecar }) },
    records: { networks: new Map(), failedStarts: new Map([["vpn", record]]) },
  };
  const starts = new FailedStarts(context as unknown as DockerContext, async () => {}, { mayLack: () => false });
  expect(starts.factsOf({ Id: "app", State: "exited" }, "vpn").hasFailed).toBe(hasFailed);
});

it.each([
  ["a crash", ["die"], false],
  ["a crash and `docker stop`", ["die", "stop"], true],
  ["`docker stop` and `docker start`", ["kill", "stop", "die"], false],
  ["a stop whose earlier events Docker has forgotten", ["stop"], true],
])("knows whether the user has called off the start that failed after %s", (_, endings, expected) => {
  expect(isCalledOff(endings)).toBe(expected);
});
