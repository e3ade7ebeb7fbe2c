// Docker and Weft on one machine, started in either order: Docker's containers keep their egress, reach each other, and keep their
// published ports. The comparison is with the same machine without Weft.
import { compareTexts } from "../compare.ts";
import { DockerSide } from "../docker.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../machine.ts";
import type { Pair } from "../pair.ts";
import { WeftSide } from "../weft.ts";

const PORT = "8180";
const ping = (address: string) => ["ping", "-c3", "-i0.2", "-W1", address];
/** A 404 page shows that the server was reached. */
const ask = (url: string) => ["sh", "-c", `curl -s -m 3 http://${url}/ | grep -o 404 | head -1`];

async function serve(docker: DockerSide) {
  await docker.cli(["network", "create", "--subnet", "10.141.0.0/24", "beside"]);
  await docker.act(["start", "web", "--network", "beside", "-p", `${PORT}:80`]);
  await docker.act(["start", "near", "--network", "beside"]);
  await docker.act(["serve", "web", "httpd", "-f", "-p", "80", "-h", "/tmp"]);
  await docker.machine.do(["sh", "-c", `for i in $(seq 50); do ${ask("10.141.0.2")[2]} | grep -q 404 && exit; sleep 0.1; done`]);
}

/** Lists which connections succeed. */
async function reached(docker: DockerSide) {
  const paths = [
    ["a container to the world", docker.within("near", ping(OUTSIDE_ADDRESS))],
    ["a container to its neighbour", docker.within("near", ask("10.141.0.2"))],
    ["the world to a published port", docker.machine.outside(ask(`${HOST_ADDRESS}:${PORT}`))],
    ["the host to a published port", docker.machine.do(ask(`127.0.0.1:${PORT}`))],
  ] as const;
  const lines = paths.map(async ([what, outcome]) => {
    const { code, stdout } = await outcome;
    return `${what}: ${code === 0 && stdout !== "" ? "reached" : "not reached"}`;
  });
  return (await Promise.all(lines)).join("\n");
}

export async function beside(pair: Pair): Promise<void> {
  const first = pair.sides.docker as DockerSide;
  await serve(first);
  const alone = await reached(first);
  const compare = (name: string, found: string) => pair.record(name, compareTexts("reach", alone, found));
  compare("nothing is out of reach without Weft", alone.replaceAll("not reached", "reached"));

  const weft = new WeftSide(first.machine);
  await weft.start();
  compare("Weft starts after Docker", await reached(first));
  await weft.cli(["network", "create", "--ipv6", "--subnet", "10.142.0.0/24", "--subnet", "fd00:142::/64", "later"]);
  compare("Weft has a network more", await reached(first));

  const second = new DockerSide(pair.sides.weft.machine, first.engine);
  await second.start();
  await serve(second);
  compare("Docker starts after Weft", await reached(second));
  await second.machine.do(["sh", "-c", "kill $(cat /run/docker.pid)"]);
}
