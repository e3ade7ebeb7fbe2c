// Collects the diagnostics for `weft status`. It reads the same views as `inspect`, so a new warning of an object needs no line here.
import { WeftError } from "../base/errors.ts";
import { render } from "../base/phrase.ts";
import { someOf } from "../base/text.ts";
import type { CalledHost, ClusterAdmin } from "../cluster/admin.ts";
import type { Controller } from "../controller/controller.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { type Names, type Shown, show } from "../diagnostics/shown.ts";
import type { Diagnostic as Message } from "./generated/weft/v1/Diagnostic.ts";

/** Thousands of sandboxes may have the same fault. */
const ALIKE_MAX = 5;
const INSPECT: Partial<Record<Shown["subjectKind"], string>> = {
  node: "weft node inspect",
  network: "weft network inspect",
  service: "weft service inspect",
  sandbox: "weft inspect",
};

/** The released strings of a response. */
export const messagesOf = (all: readonly Diagnostic[], names: Names): string[] => all.map((one) => show(one, names).message);

/** The fields of an object's response. */
export function warningFields(all: readonly Diagnostic[], names: Names): { warnings: string[]; diagnostics: Shown[] } {
  const diagnostics = all.map((one) => show(one, names));
  return { warnings: diagnostics.map(({ message }) => message), diagnostics };
}

/** The diagnostics of all objects on this host. */
export function inspectAll(
  { networks, sandboxes, services }: Pick<Controller, "networks" | "sandboxes" | "services">,
  cluster: Pick<ClusterAdmin, "nodes"> | null,
): Diagnostic[] {
  return [
    ...(cluster?.nodes() ?? []).flatMap(({ warnings }) => warnings),
    ...networks.list().flatMap(({ id, name }) => inspected(`network ${name}`, () => networks.inspect(id).warnings)),
    ...services.summarize().flatMap(({ service }) => inspected(`service ${service.name}`, () => services.withoutTraffic(service).warnings)),
    ...sandboxes.list().flatMap(({ sandbox }) => inspected(`sandbox ${sandbox.name}`, () => sandboxes.warnings(sandbox))),
  ];
}

/** The status is needed most when something is broken, so one object can't make it fail. */
function inspected(what: string, read: () => readonly Diagnostic[]): readonly Diagnostic[] {
  try {
    return read();
  } catch (error) {
    return [diagnostic("inspect-failed")`cannot inspect ${what}: ${error as Error}`];
  }
}

/** Shows each diagnostic once: a service repeats those of its members, and a sandbox those of its networks. */
export function showAll(all: readonly Diagnostic[], names: Names): Shown[] {
  const distinct = new Map(all.map((one) => [`${one.subject.name} ${render(one.phrase)}`, one]));
  const shown = Array.from(distinct.values(), (one) => show(withSubject(one), names));
  return [...new Map(shown.map((one) => [one.message, one])).values()];
}

/** `inspect` shows one object, so its warnings needn't name it. In a list of all, they get the name in front. */
function withSubject(one: Diagnostic): Diagnostic {
  const { severity, subject, phrase } = one;
  const words = render(phrase).split(/[^\w./-]+|\.(?= |$)/);
  if (severity !== "warning" || subject.name === "" || words.includes(subject.name)) return one;
  return { ...one, phrase: [`${subject.kind === "node" ? "host" : subject.kind} ${subject.name}: `, ...phrase] };
}

/** Replaces all but the first few warnings of a code with one that counts them. */
export function folded(all: readonly Shown[], names: Names): Shown[] {
  const alike = new Map<unknown, Shown[]>();
  for (const one of all) {
    const key = one.severity === "warning" && one.subjectKind in INSPECT ? `${one.code} ${one.urgent}` : one;
    alike
      .set(key, alike.get(key) ?? [])
      .get(key)!
      .push(one);
  }
  return [...alike.values()].flatMap((group) => {
    const others = group.slice(ALIKE_MAX).map(({ subject }) => subject);
    if (others.length === 0) return group;
    const inspect = command(`${INSPECT[group[0]!.subjectKind]} ${others[0]}`);
    const more = diagnostic(
      group[0]!.code,
    )`${others.length} more like this, for ${someOf([...new Set(others)])}: ${remedy`run ${inspect}`}`;
    return [...group.slice(0, ALIKE_MAX), { ...show(more, names), urgent: group[0]!.urgent }];
  });
}

async function askHost({ id, place, identity, isAway }: CalledHost): Promise<readonly Message[]> {
  if (isAway || place === null) throw new WeftError("UNAVAILABLE", "it is down, or this host can't reach it");
  // Hosts outside a cluster don't have to load it.
  const peer = (await import("./hosts/client.ts")).connectPeer(place, identity, { node: id });
  return await peer.diagnostics().finally(() => peer.close());
}

/** The diagnostics of all hosts. One that several hosts report is listed once. `own`: this host's. */
export async function ofCluster(hosts: readonly CalledHost[], own: readonly Message[], names: Names, ask = askHost): Promise<Message[]> {
  const unasked = ({ name, isShortLived, mayBeAbsent, place, isAway }: CalledHost, error: Error): Shown[] => {
    if (isShortLived || (mayBeAbsent && isAway)) return [];
    const advice = remedy`run ${command("weft status")} there`;
    if (place === null && !isAway)
      return [
        show(diagnostic("host-behind-nat", name)`host ${name} is up, but behind NAT, so its warnings aren't listed: ${advice}`, names),
      ];
    return [show(diagnostic("host-unasked", name)`its warnings are unknown: ${error}; ${advice}`, names)];
  };
  const answers = await Promise.all(hosts.map((host) => (host.isSelf ? own : ask(host).catch((error: Error) => unasked(host, error)))));
  const merged = new Map<string, Message>();
  for (const [at, answer] of answers.entries()) {
    for (const one of answer) {
      const key = `${one.code} ${one.message}`;
      merged.set(key, { ...one, hosts: [...(merged.get(key)?.hosts ?? []), hosts[at]!.name] });
    }
  }
  return [...merged.values()];
}
