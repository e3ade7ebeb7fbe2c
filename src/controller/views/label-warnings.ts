// Tells the user about labels of containers that don't do what they seem to, and passes on the warnings of their engines' plugins.

import { documentPath } from "../../base/paths.ts";
import type { Said } from "../../base/phrase.ts";
import { shellWord } from "../../base/shell-word.ts";
import { someOf } from "../../base/text.ts";
import { command, type Diagnostic, diagnostic, label, option, remedy, say } from "../../diagnostics/diagnostic.ts";
import { domainText, upgradedPlaces, upgradedTargets } from "../../net/domain.ts";
import { AUDIT_LABEL, asEnforced } from "../../policy/audit.ts";
import { listLabels } from "../../policy/list-labels.ts";
import { coversPort } from "../../policy/listed.ts";
import { readIngress } from "../../policy/words.ts";
import { labelledOrMistake } from "../../projects/access.ts";
import {
  COPIES_LABEL,
  copiesAskedBy,
  DOMAIN_LABEL,
  HEALTH,
  isPod,
  OPTION_LABELS,
  PUBLISH,
  readOptions,
  SERVICE_LABEL,
  SLEEP,
  wantsOptions,
  wantsService,
  words,
} from "../../projects/labels.ts";
import { HIDDEN_FROM_TRAEFIK, isTraefik, protectingLabel, undecided } from "../../projects/traefik.ts";
import { beforeValue, ifPlain, type MeantLabel, type MisspeltList, meantLabel, misspeltLists } from "../../records/label-spelling.ts";
import { labelKeys } from "../../records/policies.ts";
import { ID_LABEL, isMeantAsId } from "../../records/project-ids.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { Id, NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { BANDWIDTH_LABEL, SETTING_LABELS } from "../../records/settings.ts";
import { labelWarning, type ViewContext } from "../state/context.ts";
import { enginesOf } from "../state/engines.ts";
import { LIMIT_OPTIONS } from "./engine-options.ts";
import { optionFlags, optionsWithoutSleep, unmetOptions } from "./service-labels.ts";

type Records = Pick<ViewContext, "state" | "features" | "warnings" | "cluster">;

export const labelWarnings = (context: Records, sandbox: SandboxRecord): Diagnostic[] =>
  sandbox.engine === undefined
    ? ofSandboxLists(sandbox)
    : [
        ...ofDoubtful(context, sandbox),
        ...ofLists(asEnforced(sandbox)),
        ...ofAudit(sandbox),
        ...ofCopies(sandbox),
        ...ofMisplacedId(sandbox),
        ...ofMisspelt(sandbox),
        ...ofIngressPorts(asEnforced(sandbox)),
        ...ofUnknown(context, sandbox),
        ...ofOtherProxies(context, sandbox),
        ...ofDomains(context, sandbox),
        ...ofOptions(context, sandbox),
        ...ofService(context, sandbox),
        ...enginesOf(context).plugins.flatMap((one) => one.containerWarnings?.(sandbox) ?? []),
      ];

/** What the engines' plugins say about the host. */
export const pluginWarnings = (context: Records): Diagnostic[] => enginesOf(context).plugins.flatMap((one) => one.hostWarnings());

export const allLabelWarnings = (context: Records): Diagnostic[] => [
  ...[...context.state.sandboxes.values()].flatMap((sandbox) => labelWarnings(context, sandbox)),
  ...[...context.state.networks.values()].flatMap(ofNetworkLists),
];

/** Only a sandbox from before version 0.8.0 has such a label. */
const ofSandboxLists = (sandbox: SandboxRecord): Diagnostic[] =>
  (["egress", "ingress"] as const).flatMap((direction) => {
    const [{ name, labels }, key] = [sandbox, `weft.${direction}`];
    if (!(key in labels) || sandbox[direction] !== undefined) return [];
    const list = shellWord(ifPlain(labels[key]) ?? "LIST");
    const flag = `--${direction}`;
    const update = command(`weft sandbox update ${flag} ${list} ${name}`);
    return diagnostic("label-idle", name, { isUrgent: true })`the label ${key} doesn't limit sandbox ${name}: ${remedy`run ${update}`}`;
  });

/** Only a network from before version 0.8.0 has such a label without the option. */
const ofNetworkLists = ({ name, labels, options }: NetworkRecord): Diagnostic[] =>
  LIMIT_OPTIONS.filter((key) => key in labels && !(key in options)).map((key) => {
    const warn = diagnostic("network-label-idle", name);
    return warn`the label ${key} doesn't limit network ${name}, because an earlier version has created it: ${remedy`create the network again`}`;
  });

/** Images have many labels, so only Weft's own are named, and those that a policy uses. */
function ofDoubtful({ state }: Records, { id, name, labels, doubtful, isProvisional }: SandboxRecord): Diagnostic[] {
  // While a container starts, its own domain is among them.
  if (doubtful === undefined || isProvisional) return [];
  const used = usedByPolicies({ state }, id);
  // An image's author may choose the text, which ends up in terminals.
  const isOwn = (key: string): boolean => /^weft\.[\w.-]{1,40}$/.test(key) && ![BANDWIDTH_LABEL, ...LIMIT_OPTIONS].includes(key);
  const keys = Object.keys(doubtful.labels).filter((key) => (isOwn(key) || used.includes(key)) && !Object.hasOwn(labels, key));
  if (keys.length === 0) return [];
  const warn = diagnostic("label-from-image", name);
  const shown = keys.sort().slice(0, KEYS_MAX).join(", ");
  return [
    warn`labels of container ${name} can restrict it but grant it nothing, because they may come from its image, which has the same labels or was removed: ${shown}; ${remedy`recreate the container from an image without them, or with other values`}`,
  ];
}

const KEYS_MAX = 10;

/** The keys of the labels that the policies of the sandbox's networks use. */
export const usedByPolicies = ({ state }: Pick<Records, "state">, id: Id): string[] =>
  state.endpointsOfSandbox(id).flatMap(({ networkId }) => labelKeys(state.networks.get(networkId)?.policies ?? []));

export const KNOWN_LABELS: readonly string[] = [
  DOMAIN_LABEL,
  SERVICE_LABEL,
  ...OPTION_LABELS,
  ...SETTING_LABELS,
  AUDIT_LABEL,
  COPIES_LABEL,
];

const misspeltOf = ({ engine, labels, doubtful }: SandboxRecord): MisspeltList[] =>
  engine === "docker" ? misspeltLists({ ...doubtful?.labels, ...labels }).slice(0, KEYS_MAX) : [];

/** No container starts with such a label, but one may have been running since before the check (docker/containers/lists.ts). */
const ofMisspelt = (sandbox: SandboxRecord): Diagnostic[] =>
  misspeltOf(sandbox).map(({ shown, meant, value }) => {
    const warn = diagnostic("label-misspelt", sandbox.name);
    return warn`the label ${shown} of container ${sandbox.name} looks like ${meant}, but restricts nothing, and the container won't start again with it: ${remedy`replace it with ${label(meant, value)}`}`;
  });

/** In YAML's `{ }`, a comma ends an unquoted value, and the rest becomes a label like these. */
const CUT_OFF = [
  [DOMAIN_LABEL, /^(port=\d{1,5}|h2c|https|strip|public|token|preflight|plain|(redirect|strip|to|from|password|auth)=.+)$/],
  ["weft.egress", /^(?=.*[a-z.])[\w*./-]+:\d{1,5}(-\d+)?(\/\w+)?$/i],
  ["weft.ingress", /^(?=.*[a-z.])[\w./-]+:\d{1,5}(-\d+)?(\/\w+)?$/i],
  [SLEEP, /^pause$/],
  [PUBLISH, /^\d[\d.:-]{0,40}:[\d-]{1,11}(\/[a-z]{3,4})?$/],
] as const;

function ofUnknown(context: Records, sandbox: SandboxRecord): Diagnostic[] {
  if (isPod(sandbox)) return [];
  const { id, name, labels } = sandbox;
  const [known, used, warn] = [[...KNOWN_LABELS, ...LIMIT_OPTIONS], usedByPolicies(context, id), diagnostic("label-unknown", name)];
  const misspelt = misspeltOf(sandbox).map(({ key }) => key);
  const others = Object.entries(labels).filter(([key]) => !isMeantAsId(key) && ![known, used, misspelt].some((keys) => keys.includes(key)));
  const texts = others.map(([key, value]) => (value === "" ? key : `${key}=${value}`));
  const cut = CUT_OFF.flatMap(([key, form]) => {
    const given = words(labels[key] ?? "");
    const lost = texts.filter((text) => form.test(text) && !given.map(beforeValue).includes(beforeValue(text)));
    if (given.length === 0 || lost.length === 0) return [];
    return warn`container ${name} has the stray label ${someOf(lost.map(beforeValue))}, as when YAML ends an unquoted ${key} at a comma: ${remedy`remove it, and put the whole value in quotes: ${label(key, ifPlain([...given, ...lost].join(",")))}`}`;
  });
  const unknown = others.flatMap(([key, value]) => meantLabel(key, value, [...known, "weft.port"]) ?? []).slice(0, KEYS_MAX);
  const instead = ({ meant, value }: MeantLabel): Said => {
    if (meant === null) return `one of ${known.join(", ")}`;
    if (meant === "weft.port") return label(DOMAIN_LABEL, `${ifPlain(labels[DOMAIN_LABEL]) ?? "NAME"},port=${value ?? "PORT"}`);
    // The label that exists must keep its domains.
    if (meant === DOMAIN_LABEL && labels[meant]) return label(meant, `${ifPlain(labels[meant]) ?? "DOMAINS"},${value ?? "DOMAIN"}`);
    return label(meant, value);
  };
  const advice = (one: MeantLabel): Said =>
    one.meant === "weft.port" && /\bport=/.test(labels[DOMAIN_LABEL] ?? "") ? ", as port= is set" : say`, and use ${instead(one)}`;
  return [...cut, ...unknown.map((one) => warn`container ${name} has the unknown label ${one.shown}: ${remedy`remove it${advice(one)}`}`)];
}

function ofOtherProxies({ state }: Records, { name, labels, service }: SandboxRecord): Diagnostic[] {
  const open = labels[DOMAIN_LABEL] ? undecided(state.services.get(service?.id ?? "")?.domains ?? []) : [];
  if (open.length === 0) return [];
  if (isTraefik(labels)) {
    const advice = remedy`give each domain in ${label(DOMAIN_LABEL)} from= or public, or put Traefik in front of Weft as in ${documentPath("traefik.md")}`;
    const warn = diagnostic("domain-hides-visitors", name);
    return [
      warn`${someOf(open.map(domainText))} may be open to everyone, because in container ${name}, ${HIDDEN_FROM_TRAEFIK}. Rate limits and fail2ban can't tell visitors apart either: ${advice}`,
    ];
  }
  const key = protectingLabel(labels);
  if (key === undefined) return [];
  const warn = diagnostic("label-idle", name, { isUrgent: true });
  return [
    warn`Weft ignores the label ${key} of container ${name}, so it doesn't protect its domain: ${remedy`add from=, password= or auth= to ${label(DOMAIN_LABEL)}, or remove that label`}`,
  ];
}

function ofDomains({ state }: Records, sandbox: SandboxRecord): Diagnostic[] {
  const { name, labels } = sandbox;
  const service = state.services.get(sandbox.service?.id ?? "");
  const domains = service && labelledOrMistake(labels[DOMAIN_LABEL]);
  if (service === undefined || !Array.isArray(domains)) return [];
  const found: Diagnostic[] = [];
  const upgraded = upgradedPlaces(labels[DOMAIN_LABEL] ?? "", domains);
  if (upgraded.length > 0) {
    const note = diagnostic("domain-http-ignored", name);
    const advice = remedy`to serve plain HTTP, add the option plain to the domain, and else remove http://`;
    found.push(
      note`http:// in the label ${DOMAIN_LABEL} of container ${name} has no effect, so ${someOf(upgraded)} redirects to HTTPS: ${advice}`,
    );
  }
  const targets = upgradedTargets(labels[DOMAIN_LABEL] ?? "", domains);
  if (targets.length > 0 && upgraded.length === 0) {
    const note = diagnostic("domain-http-ignored", name);
    found.push(
      note`http:// after redirect= in the label ${DOMAIN_LABEL} of container ${name} has no effect. Visitors go to ${someOf(targets)} by HTTPS, unless that is a domain with the option plain: ${remedy`remove http://`}`,
    );
  }
  return found;
}

function ofOptions({ state, warnings, cluster }: Records, sandbox: SandboxRecord): Diagnostic[] {
  if (!wantsOptions(sandbox)) return [];
  const { id, name, labels } = sandbox;
  const { texts, mistakes } = readOptions(labels);
  const service = state.services.get(sandbox.service?.id ?? "");
  const idle = optionsWithoutSleep(texts, service);
  const warn = diagnostic("label-idle", name);
  const lines = [
    ...[...mistakes].map(([key, reason]) => warn`the label ${key} of container ${name} has no effect: ${reason}`),
    ...(labels[SLEEP] ? [] : idle).map(
      (key) => warn`the label ${key} of container ${name} has no effect: ${remedy`add ${label(SLEEP, "10m")}`}`,
    ),
  ];
  if (service === undefined || warnings.has(labelWarning(id))) return lines;
  const unmet = Object.entries(unmetOptions(service, texts)).filter(([key]) => !idle.includes(key));
  if (unmet.length === 0) return lines;
  const update = command(`weft service update ${optionFlags(Object.fromEntries(unmet), "update").join(" ")} ${service.name}`);
  const where = service.cluster && cluster?.self?.isManager === false ? " on a manager" : "";
  const differs = diagnostic("labels-differ", name);
  const differing = unmet.map(([key]) => key).join(", ");
  return [
    ...lines,
    differs`service ${service.name} differs from the labels of container ${name} (${differing}): ${remedy`run ${update}${where}, or change the labels`}`,
  ];
}

function ofService(context: Records, sandbox: SandboxRecord): Diagnostic[] {
  const service = enginesOf(context).refusedContainers.get(sandbox.id);
  if (service === undefined || wantsService(sandbox) || context.state.serviceByName(service) !== undefined) return [];
  const warn = diagnostic("label-idle", sandbox.name, { isUrgent: true });
  const port = sandbox.exposed.find(({ protocol }) => protocol === "tcp")?.ports.first ?? "PORT";
  return [
    warn`the label ${SERVICE_LABEL} of container ${sandbox.name} has no effect, because there is no service ${service}: ${remedy`create it, or add a label that creates it, such as ${label(HEALTH, `tcp:${port}`)}`}`,
  ];
}

/** A list only lacks on a pod, on a container from before the upgrade, or on one of Docker's if it was invalid when Weft first read it. */
const ofLists = (sandbox: SandboxRecord): Diagnostic[] =>
  listLabels(sandbox).flatMap(({ direction, key, words }) => {
    const { name, engine, labels } = sandbox;
    if (sandbox[direction] !== undefined) {
      if (words !== null || engine === "docker") return [];
      const warn = diagnostic("container-closed", name);
      return warn`weft.${direction} of container ${name} allows nothing, because its label ${key} is misspelt or invalid: ${remedy`correct it, and create the container again`}`;
    }
    // Other warnings name a misspelt label.
    if (key !== `weft.${direction}`) return [];
    const advice = isPod(sandbox)
      ? remedy`use a NetworkPolicy, or create its network with ${option(key, ifPlain(labels[key]) ?? "LIST")}`
      : remedy`create the container again`;
    const warn = diagnostic("label-idle", name, { isUrgent: true });
    return warn`the label ${key} doesn't limit container ${name}, because Weft didn't apply it when the container started: ${advice}`;
  });

function ofAudit({ name, labels, audit }: SandboxRecord): Diagnostic[] {
  const [warn, remove] = [diagnostic(audit ? "allowlist-audited" : "label-idle", name), remedy`remove the label ${AUDIT_LABEL}`];
  if (audit)
    return [warn`the allowlists of container ${name} aren't enforced, and only record what they would refuse. To enforce them, ${remove}`];
  return /^true$/i.test(labels[AUDIT_LABEL] ?? "") ? [warn`container ${name} has no allowlist of its own to audit: ${remove}`] : [];
}

function ofCopies(sandbox: SandboxRecord): Diagnostic[] {
  const { name, labels, engine } = sandbox;
  if (!labels[COPIES_LABEL]) return [];
  const warn = diagnostic("label-idle", name, { isUrgent: true });
  const what = `the label ${COPIES_LABEL} of container ${name} has no effect`;
  if (engine !== "docker" || composeNamesOf(sandbox) === null) return [warn`${what} outside of Docker Compose: ${remedy`remove it`}`];
  if (["true", "false"].includes(copiesAskedBy(labels))) return [];
  return [warn`${what}, because it is neither true nor false: ${remedy`use ${label(COPIES_LABEL, "false")} for one owner of its data`}`];
}

function ofMisplacedId({ name, labels }: SandboxRecord): Diagnostic[] {
  const key = Object.keys(labels).find(isMeantAsId);
  if (key === undefined) return [];
  const warn = diagnostic("label-idle", name, { isUrgent: true });
  return [
    warn`the label ${key} of container ${name} doesn't give its project an id: ${remedy`remove it, and give the project's network the label ${ID_LABEL} instead`}`,
  ];
}

/** `weft.ingress` judges the container's port, but users often write the host's. */
function ofIngressPorts({ name, ingress, ports }: SandboxRecord): Diagnostic[] {
  if (ingress === undefined || ports.length === 0) return [];
  const allowed = readIngress(ingress);
  const isOpen = (protocol: string, number: number): boolean => allowed.some((one) => coversPort(one, { protocol, number }));
  const mistaken = ports.filter(
    ({ protocol, port, hostPort }) =>
      isOpen(protocol, hostPort) && !isOpen(protocol, port) && !ports.some((other) => other.port === hostPort),
  );
  const warn = diagnostic("label-idle", name, { isUrgent: true });
  return [...new Map(mistaken.map(({ hostPort, port }) => [hostPort, port]))].map(
    ([hostPort, port]) =>
      warn`weft.ingress of container ${name} has the host's port ${hostPort}, but the container's port counts, so the clients of that port are refused: ${remedy`write ${port} instead`}`,
  );
}
