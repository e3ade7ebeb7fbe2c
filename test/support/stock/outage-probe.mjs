// The server and the clients of outage-scene.ts, for one network namespace. It answers HTTP on TCP port 80, and echoes on TCP and UDP port
// 7. Each line on stdin starts a client, and the program ends with its input:
//
//   LABEL KIND HOST PORT
//
//   new, https   a connection with one request, five times a second. https asks for wiki.internal
//   dns          a query for the name HOST to Docker's resolver, five times a second
//   long         a request on the same TCP connection, five times a second
//   flow         a datagram of the same UDP flow, 50 times a second
//
// An attempt starts on time even if earlier ones still wait. Each prints `LABEL STARTED_MS ENDED_MS OUTCOME`, by the machine's monotonic
// clock. The outcome is "ok", "timeout" or an error.
import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { connect, createServer, isIPv6 } from "node:net";
import { createInterface } from "node:readline";
import { connect as connectTls, createSecureContext } from "node:tls";

const EVERY_MS = 200;
const FLOW_EVERY_MS = 20;
/** Shorter than TCP's first retransmission, so an attempt whose SYN is lost fails. */
const PATIENCE_MS = 900;
const ANSWER = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
const REQUEST = "GET / HTTP/1.1\r\nHost: wiki.internal\r\n\r\n";

/** @typedef {(outcome: string) => void} Done */
/** @typedef {(host: string, port: number) => (done: Done) => void} Kind returns the function that makes one attempt */

const now = () => Math.round(Number(process.hrtime.bigint()) / 1e6);
const codeOf = (/** @type {NodeJS.ErrnoException} */ error) => error.code ?? "error";

/** @param {import("node:net").Socket} socket @param {Done} done */
function request(socket, done) {
  const timer = setTimeout(() => end("timeout"), PATIENCE_MS);
  const end = (/** @type {string} */ outcome) => {
    clearTimeout(timer);
    socket.destroy();
    done(outcome);
  };
  socket.on("error", (error) => end(codeOf(error))).on("end", () => end("closed"));
  socket.once("data", (bytes) => {
    const status = bytes.toString("latin1", 9, 12);
    end(status === "200" ? "ok" : `HTTP-${status}`);
  });
  socket.write(REQUEST);
}

/** @type {Record<string, Kind>} */
const KINDS = {
  new: (host, port) => (done) => request(connect({ host, port }), done),
  https(host, port) {
    const options = { host, port, servername: "wiki.internal", rejectUnauthorized: false, secureContext: createSecureContext({ ca: [] }) };
    return (done) => request(connectTls(options), done);
  },
  dns: (name) => (done) => {
    const resolver = new Resolver();
    resolver.setServers(["127.0.0.11"]);
    const timer = setTimeout(() => resolver.cancel(), PATIENCE_MS);
    const outcomes = /** @type {Record<string, string>} */ ({ ECANCELLED: "timeout", ENOTFOUND: "NXDOMAIN" });
    resolver
      .resolve4(name)
      .then(
        () => done("ok"),
        (error) => done(outcomes[codeOf(error)] ?? codeOf(error)),
      )
      .finally(() => clearTimeout(timer));
  },
  long(host, port) {
    /** @type {Done[]} */
    const waiting = [];
    let failure = "";
    const fail = (/** @type {string} */ outcome) => {
      failure ||= outcome;
      for (const done of waiting.splice(0)) done(failure);
    };
    const socket = connect({ host, port, noDelay: true });
    socket.on("error", (error) => fail(codeOf(error))).on("end", () => fail("closed"));
    socket.on("data", (bytes) => {
      for (const done of waiting.splice(0, bytes.length)) done("ok");
    });
    return (done) => {
      if (failure !== "") return done(failure);
      waiting.push(done);
      socket.write("x");
    };
  },
  flow(host, port) {
    /** @type {Map<string, Done>} */
    const waiting = new Map();
    let sent = 0;
    const socket = createSocket(isIPv6(host) ? "udp6" : "udp4").on("message", (bytes) => waiting.get(String(bytes))?.("ok"));
    return (done) => {
      const number = String(sent++);
      waiting.set(number, done);
      setTimeout(() => {
        waiting.delete(number);
        done("timeout");
      }, PATIENCE_MS);
      socket.send(number, port, host, () => {});
    };
  },
};

/** @param {string} line */
function startClient(line) {
  const [label = "", kind = "", host = "", port = ""] = line.split(" ");
  const attempt = /** @type {Kind} */ (KINDS[kind])(host, Number(port));
  const once = () => {
    const startedMs = now();
    let isOver = false;
    attempt((outcome) => {
      if (!isOver) console.log(label, String(startedMs), String(now()), outcome);
      isOver = true;
    });
  };
  once();
  setInterval(once, kind === "flow" ? FLOW_EVERY_MS : EVERY_MS);
}

/** @param {number} port @param {(bytes: Buffer) => string | Buffer} answer */
function serve(port, answer) {
  const server = createServer({ noDelay: true }, (socket) =>
    socket.on("error", () => {}).on("data", (bytes) => socket.write(answer(bytes))),
  );
  return new Promise((listens) => server.listen(port, () => listens(null)));
}

const echo = createSocket("udp6").on("message", (bytes, { port, address }) => echo.send(bytes, port, address, () => {}));
await Promise.all([serve(80, () => ANSWER), serve(7, (bytes) => bytes), new Promise((bound) => echo.bind(7, () => bound(null)))]);
console.log("ready");
createInterface({ input: process.stdin })
  .on("line", startClient)
  .on("close", () => process.exit());
