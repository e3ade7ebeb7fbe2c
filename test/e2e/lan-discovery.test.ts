// The reflector knows a sender's side by its interface. test/nightly/lan-discovery.test.ts has real programs.
import { afterAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { hostOnLan } from "../support/topologies/lan.ts";

const PYTHON = ["/usr/bin/python3", "-uc"];
const OPEN = `import socket, sys
own, udp = sys.argv[1], socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
`;
const LISTEN = `${OPEN}udp.bind(("", 1900))
udp.setsockopt(0, socket.IP_ADD_MEMBERSHIP, socket.inet_aton("239.255.255.250") + socket.inet_aton(own))
print("ready")
while True: print(udp.recv(2048))`;
const NOTIFY = `${OPEN}udp.bind((own, 0))
udp.setsockopt(0, socket.IP_MULTICAST_LOOP, 0)
udp.sendto(f"NOTIFY * HTTP/1.1\\r\\nUSN: {sys.argv[2]}\\r\\n\\r\\n".encode(), ("239.255.255.250", 1900))`;

const lab = new Lab();
afterAll(() => lab.dispose());

test("an address of the other side doesn't make a sender one of that side", async () => {
  const { host, router } = await hostOnLan(lab);
  const daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "-o", "weft.discover=lan", "--subnet", "10.80.0.0/24", "home");
  await daemon.must("sandbox", "create", "--network", "home,ip=10.80.0.5", "--advertise", "player");
  const player = await daemon.enter("player");
  const [inside, outside] = [
    lab.background(player, [...PYTHON, LISTEN, "10.80.0.5"]),
    lab.background(router, [...PYTHON, LISTEN, "10.70.0.1"]),
  ];
  await Promise.all([inside.until(/ready/), outside.until(/ready/)]);
  const notify = (from: Host, address: string, text: string): Promise<string> => from.must([...PYTHON, NOTIFY, address, text]);
  const exchange = async (text: string): Promise<void> => {
    const heard = async (): Promise<boolean> => {
      await Promise.all([notify(router, "10.70.0.1", text), notify(player, "10.80.0.5", text)]);
      return inside.stdout.includes(text) && outside.stdout.includes(text);
    };
    await expect.poll(heard, { timeout: 20_000, interval: 200 }).toBe(true);
  };
  await exchange("before");
  await Promise.all([router.ip("address add 10.80.0.5/32 dev lan0"), player.ip("address add 10.70.0.77/32 dev eth0")]);
  await Promise.all([notify(router, "10.80.0.5", "forged"), notify(player, "10.70.0.77", "forged")]);
  await exchange("after");
  expect(inside.stdout + outside.stdout).not.toContain("forged");
});
