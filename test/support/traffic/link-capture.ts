// Captures of a link by tcpdump, decoded by Wireshark's dissectors, which check every byte that Weft sends.
// @needs tcpdump tshark
import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "../daemon.ts";
import { type Background, type Host, type Lab, must } from "../hosts.ts";
import { TCP_PORT, UDP_PORT } from "./traffic.ts";

/**
 * Options for tshark: VXLAN on its port, verification of all checksums, which is off by default, and no protocols of older programs that
 * used the same ports.
 */
function options(port: number): string[] {
  const checks = ["ip.check_checksum", "tcp.check_checksum", "udp.check_checksum"];
  const payloads = [TCP_PORT, TCP_PORT + 10].map((one) => `tcp.port==${one},data`);
  payloads.push(...[UDP_PORT, UDP_PORT + 10].map((one) => `udp.port==${one},data`));
  return [
    "-n",
    ...[`udp.port==${port},vxlan`, ...payloads].flatMap((as) => ["-d", as]),
    ...checks.flatMap((check) => ["-o", `${check}:TRUE`]),
  ];
}

/** Wireshark's group for errors in the sequence of packets rather than in a single packet. */
const GROUP_SEQUENCE = 0x02000000;
const SEVERITY_WARNING = 0x600000;
/** What tcpdump prints on SIGUSR1. */
const COUNTS = /: (\d+) packets? captured, (\d+) packets? received by filter, (\d+) packets? dropped/;
/** How many attempts without progress are allowed. Loopback packets are counted twice, and so are those from before the filter was set. */
const IDLE_MAX = 5;
/** Separates several values of one field. */
const AGGREGATOR = "^";

export class LinkCapture {
  readonly file: string;
  readonly #tcpdump: Background;

  private constructor(file: string, tcpdump: Background) {
    this.file = file;
    this.#tcpdump = tcpdump;
  }

  /** Starts a capture. Resolves when the socket is open, so no later packet is missed. */
  static async start(lab: Lab, host: Host, interfaceName: string, filter = ""): Promise<LinkCapture> {
    captures += 1;
    const file = join(tmpdir(), `${lab.prefix}-${captures}.pcap`);
    lab.defer(() => rmSync(file, { force: true }));
    const argv = ["tcpdump", "-i", interfaceName, "-n", "-U", "--immediate-mode", "-B", "65536", "-Z", "root", "-w", file];
    const tcpdump = lab.background(host, filter === "" ? argv : [...argv, filter]);
    await tcpdump.until(/listening on/);
    return new LinkCapture(file, tcpdump);
  }

  /**
   * Ends the capture and returns its file. First waits until tcpdump has caught up, because it omits packets that it hasn't processed when
   * the signal arrives.
   */
  async stop(): Promise<string> {
    let idle = 0;
    for (let before = -1; idle < IDLE_MAX && !this.#tcpdump.over;) {
      const { captured, received } = await this.#counts();
      if (captured >= received) break;
      idle = captured === before ? idle + 1 : 0;
      before = captured;
    }
    await this.#tcpdump.end("SIGINT");
    return this.file;
  }

  /** Returns how many packets tcpdump has written, and how many its socket has received. */
  async #counts(): Promise<{ captured: number; received: number }> {
    const from = this.#tcpdump.stderr.length;
    this.#tcpdump.child.kill("SIGUSR1");
    const said = await eventually("tcpdump counts", () => {
      const counts = COUNTS.exec(this.#tcpdump.stderr.slice(from));
      return this.#tcpdump.over ? [] : counts;
    });
    const [, captured, received, dropped] = said.map(Number);
    return { captured: (captured ?? 0) + (dropped ?? 0), received: received ?? 0 };
  }
}
let captures = 0;

/** Returns a row with the given fields for each packet that matches the display filter. Multiple values of a field are joined by ",". */
export async function fieldsOf(
  file: string,
  filter: string,
  fields: readonly string[],
  port = 4789,
  aggregator = ",",
): Promise<string[][]> {
  const argv = [
    "tshark",
    ...options(port),
    "-r",
    file,
    "-Y",
    filter,
    "-T",
    "fields",
    "-E",
    `aggregator=${aggregator}`,
    ...fields.flatMap((field) => ["-e", field]),
  ];
  const text = await must(argv);
  return text
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => line.split("\t"));
}

/**
 * Returns the errors found by the dissectors, as "frame number: message". Omits errors caused by TCP's behaviour, such as lost or late
 * segments, resets and full windows. `except`: a display filter for frames to ignore.
 */
export async function expertWarnings(file: string, except = "frame.number == 0", port = 4789): Promise<string[]> {
  const filter = `(_ws.expert.severity >= ${SEVERITY_WARNING} or _ws.malformed) and not (${except})`;
  const fields = ["frame.number", "_ws.expert.severity", "_ws.expert.group", "_ws.expert.message", "_ws.col.Info"];
  const rows = await fieldsOf(file, filter, fields, port, AGGREGATOR);
  return rows.flatMap(([frame, severities, groups, messages, info]) => {
    const [severity, group, message] = [severities!, groups!, messages!].map((values) => values.split(AGGREGATOR));
    const objections = message!.filter((_, i) => Number(severity![i]) >= SEVERITY_WARNING && Number(group![i]) !== GROUP_SEQUENCE);
    return objections.map((objection) => `${frame}: ${objection}: ${info}`);
  });
}
