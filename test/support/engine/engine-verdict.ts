// Runs a packet through the engine with a controller's rules, in this process. Its only sandbox must have the address 10.1.0.2.

import type { Refusal } from "../../../src/datapath/datapath-api.ts";
import { readRefusals } from "../../../src/datapath/refusals.ts";
import { isIpv6 } from "../../../src/net/text.ts";
import { LIMIT_AUDITS_SENDER, REFUSAL_LENGTH } from "../../../wasm/shared/abi.ts";
import { REFUSALS } from "../../../wasm/shared/layout.ts";
import type { Bench } from "../fakes/controller.ts";
import { ethernet, ipv4, ipv6, pattern, SYN, tcp, udp } from "./packet-builder.ts";
import { Engine } from "./wasm.ts";

const PROTOCOLS = { any: 0, tcp: 6, udp: 17, sctp: 132 } as const;
const [BOX, GATEWAY] = [1, 2];
const mac = (port: number): string => `02:00:00:00:00:0${port}`;

/** Shared, because each new engine causes a full garbage collection, which takes a second in a process that has run many files. */
let engine: Engine | undefined;

/** What the engine has noted so far. Each port has the name `port`. */
export const refusalsOf = ({ view, exports }: Engine, port = ""): Refusal[] =>
  readRefusals(new Uint8Array(view.buffer, REFUSALS, exports.refusalCount() * REFUSAL_LENGTH), () => port);

/** Reports whether the engine lets the sandbox open a connection. The controller hears of what an audit has noted. */
export function connects(
  { datapath, controller }: Pick<Bench, "datapath" | "controller">,
  destination: string,
  port: number,
  protocol: "tcp" | "udp" = "tcp",
): boolean {
  engine ??= new Engine("release");
  engine.reset();
  engine.domain(0);
  for (const one of [BOX, GATEWAY]) {
    engine.tap(one, 0);
    engine.pin(0, mac(one), { port: one });
  }
  const source = isIpv6(destination) ? "fd01::2" : "10.1.0.2";
  engine.neighbor(0, source, mac(BOX));
  const [limit] = datapath.all("limits");
  if (limit?.audited) engine.exports.limitSet(BOX, LIMIT_AUDITS_SENDER, 0, BOX);
  else engine.limit(BOX);
  for (const rule of datapath.all("rules"))
    engine.rule(rule.port === null ? null : BOX, rule.prefix, { ...rule, protocol: PROTOCOLS[rule.protocol] });
  const ports = { source: 40000, destination: port };
  const payload = protocol === "tcp" ? tcp({ ...ports, flags: SYN, sequence: 1 }, pattern(0)) : udp(ports, pattern(12));
  const frame = ethernet({ source: mac(BOX), destination: mac(GATEWAY) }, (isIpv6(source) ? ipv6 : ipv4)({ source, destination }, payload));
  const sent = engine.run([{ port: BOX, frame }]);
  if (limit?.audited) controller.allowlists.noteRefused(refusalsOf(engine, limit.port));
  return sent.some((one) => one.port === GATEWAY);
}
