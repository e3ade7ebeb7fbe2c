// The kernel's list of TCP connections: a sample, and the real one of this test.
// @needs linux

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createConnection, createServer, type Server, type Socket } from "node:net";
import { afterAll, expect, it } from "vitest";
import { readTcpTable } from "../../../src/netns/tcp-table.ts";

const open: (Server | Socket)[] = [];
afterAll(() => {
  for (const one of open) "close" in one ? one.close() : one.destroy();
});

it("reads both families, and who has begun a connection", () => {
  const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 00000000:1538 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1 0 100 0 0 10 0
   1: 0200000A:1538 0300000A:9C40 01 00000000:00000000 00:00000000 00000000     0        0 2 1 0 20 4 30 10 -1
   2: 0200000A:9C41 076433C6:01BB 01 00000000:00000000 00:00000000 00000000     0        0 3 1 0 20 4 30 10 -1
  sl  local_address                         remote_address                        st tx_queue rx_queue
   0: 000081FD000000000000000002000000:9C42 B80D0120000000000000000005000000:01BB 01 00000000:00000000 00:00000000
   1: 0000000000000000FFFF00000200000A:1538 0000000000000000FFFF00000400000A:9C43 01 00000000:00000000 00:00000000
`;
  expect(readTcpTable(table)).toEqual([
    { local: "10.0.0.2", localPort: 5432, remote: "10.0.0.3", remotePort: 40000, isCallers: true },
    { local: "10.0.0.2", localPort: 40001, remote: "198.51.100.7", remotePort: 443, isCallers: false },
    { local: "fd81::2", localPort: 40002, remote: "2001:db8::5", remotePort: 443, isCallers: false },
    { local: "10.0.0.2", localPort: 5432, remote: "10.0.0.4", remotePort: 40003, isCallers: true },
  ]);
});

it("finds this process's own connection at both ends", async () => {
  const server = createServer((socket) => void open.push(socket)).listen(0, "127.0.0.1");
  open.push(server);
  await once(server, "listening");
  const { port } = server.address() as { port: number };
  const client = createConnection(port, "127.0.0.1");
  open.push(client);
  await once(client, "connect");
  const found = readTcpTable(readFileSync("/proc/self/net/tcp", "utf8"));
  const ends = { local: "127.0.0.1", remote: "127.0.0.1" };
  expect(found).toContainEqual({ ...ends, localPort: port, remotePort: client.localPort, isCallers: true });
  expect(found).toContainEqual({ ...ends, localPort: client.localPort, remotePort: port, isCallers: false });
});

it("counts a connection as open once its SYN was repeated, and marks it", () => {
  const table = `   0: 0200000A:9C41 076433C6:01BB 02 00000001:00000000 01:00000064 00000000     0        0 3 2 0 100 0 0 10 -1
   1: 0200000A:9C42 076433C6:01BB 02 00000001:00000000 01:00000064 0000000A     0        0 4 2 0 100 0 0 1 7`;
  expect(readTcpTable(table, true)).toMatchObject([{ localPort: 40002, isUnanswered: true }]);
});

it("leaves out a connection in TIME_WAIT, but not one that only one side has closed", () => {
  const table = `   0: 0200000A:9C41 076433C6:01BB 06 00000000:00000000 03:00001770 00000000     0        0 0 3 0
   1: 0200000A:9C42 076433C6:01BB 05 00000000:00000000 00:00000000 00000000     0        0 4 1 0 20 4 30 10 -1
   2: 0200000A:9C43 076433C6:01BB 08 00000000:00000000 00:00000000 00000000     0        0 5 1 0 20 4 30 10 -1`;
  expect(readTcpTable(table).map(({ localPort }) => localPort)).toEqual([40002, 40003]);
});
