// Two Compose projects as people run them without Weft: nginx on a shared network, and a store with PostgreSQL and redis behind it.
// @needs chromium
import { chmodSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Browser, chromium } from "playwright-core";
import { expect } from "vitest";
import { importServers, POSTGRES, SERVERS } from "../apps/server-images.ts";
import { INTERNET } from "./stock-lan.ts";
import type { StockMachine } from "./stock-machine.ts";
import { WAITING } from "./stock-shop.ts";

export const PAYMENTS = "api.payments.example.com";
/** On the same server, so only the name tells them apart. */
export const STRANGER = "drop.evil.example.com";

const FILES = {
  "edge/compose.yaml": `
services:
  proxy:
    image: ${SERVERS}
    command: nginx -e stderr -c /nginx.conf
    volumes: ["./nginx.conf:/nginx.conf"]
    ports: ["8088:80"]
    networks: [proxy]
networks:
  proxy: { external: true }
`,
  "edge/nginx.conf": `daemon off; pid /tmp/pid; error_log stderr; events {}
http {
  access_log off; resolver 127.0.0.11 valid=1s ipv6=off;
  ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path /tmp;`).join(" ")}
  server { location / { set $app app; proxy_pass http://$app:8000/cgi-bin/order; } }
}
`,
  "store/compose.yaml": `
services:
  app:
    image: ${SERVERS}
    command: serve 8000
    volumes: ["./order:/www/cgi-bin/order"]
    networks: [default, proxy]
  db:
    image: ${SERVERS}
    user: nobody
    stop_signal: SIGINT
    command:
      - sh
      - -ec
      - |
        [ -d /tmp/data ] || ${POSTGRES}/initdb --no-sync --no-locale -U postgres -A trust /tmp/data
        echo host all all all trust >> /tmp/data/pg_hba.conf
        exec ${POSTGRES}/postgres -D /tmp/data -h '*' -k /tmp
  cache:
    image: ${SERVERS}
    command: redis-server --protected-mode no --save ""
networks:
  proxy: { external: true }
`,
  "store/order": `#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
echo $(${POSTGRES}/psql -h db -U postgres -Atc 'select 6 * 7') $(redis-cli -h cache ping) $(wget -qO- -T 3 http://${PAYMENTS}:8443/)
`,
};

/** Resolves when an order passes through nginx, both databases and the payment server. */
export const expectOrder = (machine: StockMachine): Promise<void> =>
  expect.poll(() => machine.lan.visit(`http://${machine.address}:8088/`), WAITING).toBe("42 PONG paid 200");

export async function startStore(machine: StockMachine): Promise<void> {
  const { lan } = machine;
  const server = `require("http").createServer((_, answer) => answer.end("paid")).listen(8443)`;
  lan.lab.background(lan.router, [process.execPath, "-e", server]);
  await Promise.all([importServers(machine), lan.point(PAYMENTS, INTERNET), lan.point(STRANGER, INTERNET)]);
  for (const [path, text] of Object.entries(FILES)) await machine.write(path, text);
  await machine.must(`set -e; chmod +x store/order; docker network create proxy
    for project in store edge; do docker compose --project-directory $project up -d; done`);
}

export const removeStore = (machine: StockMachine): Promise<string> =>
  machine.must(`set -e; for project in store edge; do docker compose --project-directory $project down; done; docker network rm proxy`);

const FORGER = `import socket, sys
name = b"".join(bytes([len(part)]) + part.encode() for part in sys.argv[1].split(".")) + bytes.fromhex("00 0001 0001")
answer = bytes.fromhex("0001 8180 0001 0001 0000 0000") + name + bytes.fromhex("c00c 0001 0001 00000e10 0004") + socket.inet_aton(sys.argv[2])
server, client = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(2)]
server.bind(("127.0.0.2", 53))
client.bind(("127.0.0.1", 0))
server.sendto(answer, client.getsockname())
client.recv(512)`;

/** Sends a DNS answer over the container's loopback, from a process in its cgroup. */
export async function forgeAnswer(machine: StockMachine, container: string, name: string, address: string): Promise<void> {
  const pid = await machine.must(`docker inspect --format '{{.State.Pid}}' ${container}`);
  const enter = `echo $$ >/sys/fs/cgroup$(sed -n s/^0:://p /proc/${pid}/cgroup)/cgroup.procs; exec nsenter -t ${pid} -n "$@"`;
  await machine.system.must("sh", "-ec", enter, "sh", "python3", "-c", FORGER, name, address);
}

/** Chromium in the machine's network namespace, where `weft map` listens. */
export function browserOn(machine: StockMachine): Promise<Browser> {
  const executablePath = join(machine.lan.folder, "chromium");
  writeFileSync(executablePath, `#!/bin/sh\nexec ${machine.system.network.argv(["/usr/bin/chromium"]).join(" ")} "$@"\n`);
  chmodSync(executablePath, 0o755);
  return chromium.launch({ executablePath, args: ["--no-sandbox", "--disable-background-networking", "--no-proxy-server"] });
}
