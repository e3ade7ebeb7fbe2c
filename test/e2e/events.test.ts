// `weft events`, while programs start and end.
import { expect, it } from "vitest";
import { WEFT } from "../support/daemon.ts";
import { useRoutedHost } from "../support/topologies/routed-host.ts";

const world = useRoutedHost("file");

it("tells how programs ended, as it happens and afterwards", async () => {
  const { daemon, host, lab } = world;
  await daemon.must("network", "create", "lab");
  const following = lab.background(host, [WEFT, "--socket", daemon.socket, "events", "--since", "1m", "--filter", "type=container"]);
  // The first sandbox may be gone before the program listens. It gets the events of the others as they happen.
  await daemon.must("run", "-d", "--name", "first", "--network", "lab", "--", "sleep", "1000");
  await expect.poll(() => daemon.must("events", "--since", "1m", "--until", "0s")).toContain("sandbox start");
  await daemon.must("rm", "-f", "first");
  await following.until(/sandbox destroy \w+ \(name=first\)/);

  await daemon.cli(["run", "--rm", "--name", "second", "--network", "lab", "--", "sh", "-c", "exit 3"]);
  await following.until(/sandbox destroy \w+ \(name=second\)/);
  const format = "{{.Type}} {{.Action}} {{.Actor.Attributes.exitCode}}";
  const all = await daemon.must("events", "--since", "1m", "--until", "0s", "--filter", "container=second", "--format", format);
  expect(all.trim().split("\n")).toEqual([
    "container create <no value>",
    "container start <no value>",
    "container die 3",
    "container destroy <no value>",
  ]);

  // This one may end before Weft knows its process.
  await daemon.cli(["run", "--name", "third", "--network", "lab", "--", "true"]);
  await following.until(/sandbox die \w+ \(exitCode=0, name=third\)/);
});
