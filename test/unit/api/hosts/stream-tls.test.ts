// Who gets a stream of the TCP fallback at the cluster's port.
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { text } from "node:stream/consumers";
import { pino } from "pino";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { listenBetween } from "../../../../src/api/hosts/server.ts";
import { connectStream } from "../../../../src/api/hosts/stream-tls.ts";
import type { PeerAnswers } from "../../../../src/cluster/wire.ts";
import { createAuthority, createNodeKey, fingerprint, issueCertificate } from "../../../../src/trust/authority.ts";
import { connectMember, type Identity } from "../../../../src/trust/credentials.ts";

const authority = createAuthority("weft");
const SERVER = "a".repeat(32);

function identityOf(node: string, by = authority): Identity {
  const { privateKey: key, publicKey } = createNodeKey();
  return { authority: authority.certificate, certificate: issueCertificate(by, { publicKey, node, isManager: false }), key };
}

const server = identityOf(SERVER);
const member = identityOf("b".repeat(32));
let port: number;
let accepted: string[];

beforeEach(async () => {
  accepted = [];
  const listening = await listenBetween(
    {
      addresses: ["127.0.0.1"],
      port: 0,
      identity: () => server,
      manager: () => null,
      whyIdle: () => null,
      isMember: (print) => print === fingerprint(member.certificate),
      answers: {} as PeerAnswers,
      acceptStream: (_, kind, socket) => {
        accepted.push(kind);
        socket.on("error", () => {}).end(kind);
      },
    },
    pino({ level: "silent" }),
  );
  ({ port } = listening);
  return () => listening.close();
});

const answerOn = (socket: Duplex): Promise<string> => text(socket).catch(() => "");

it.each(["esp", "gossip"] as const)("a member gets one for %s", async (kind) => {
  expect(await answerOn(connectStream(`127.0.0.1:${port}`, member, SERVER, kind))).toBe(kind);
});

it.each<[string, () => Duplex]>([
  ["a removed host", () => connectStream(`127.0.0.1:${port}`, identityOf("c".repeat(32)), SERVER, "esp")],
  [
    "a host of another cluster",
    () => connectStream(`127.0.0.1:${port}`, identityOf("b".repeat(32), createAuthority("other")), SERVER, "esp"),
  ],
  [
    "a client without a certificate",
    () => connectMember(connect(port, "127.0.0.1"), { authority: authority.certificate }, "node", "weft-esp/1"),
  ],
])("%s gets none", async (_, open) => {
  expect(await answerOn(open())).toBe("");
  expect(accepted).toEqual([]);
});

it("a member refuses another host at the address", async () => {
  const [error] = await once(connectStream(`127.0.0.1:${port}`, member, "d".repeat(32), "esp"), "error");
  expect(error.message).toContain(`node ${SERVER} answers there`);
});

it("the client's hello may arrive in pieces", async () => {
  const forward = async (client: Socket): Promise<void> => {
    const upstream = connect({ port, host: "127.0.0.1", noDelay: true }).on("error", () => {});
    upstream.pipe(client.on("error", () => {}));
    for await (const chunk of client)
      for (let at = 0; at < chunk.length; at += 3)
        await new Promise((done) => upstream.write(chunk.subarray(at, at + 3), () => setImmediate(done)));
  };
  const proxy = createServer((client) => void forward(client).catch(() => {})).listen(0, "127.0.0.1");
  onTestFinished(() => void proxy.close());
  await once(proxy, "listening");
  const { port: proxyPort } = proxy.address() as { port: number };
  expect(await answerOn(connectStream(`127.0.0.1:${proxyPort}`, member, SERVER, "esp"))).toBe("esp");
});
