// What a portable daemon can't do, by the API's requests. Each refusal names the reason and the alternative, and comes before anything is
// changed. A method that isn't listed works as on Linux; test/portable/api.test.ts calls them all.
import type { Attachment__Output } from "../../api/generated/weft/v1/Attachment.ts";
import type { AllHandlers } from "../../api/server.ts";
import { forbidden, orNull, unavailable } from "../../base/errors.ts";
import type { Controller } from "../../controller/controller.ts";
import { SETTING_LABELS } from "../../records/settings.ts";
import { ownUid } from "../../system/folders.ts";
import { channels } from "../../system/local-channel.ts";
import { compiledModule } from "../../tcp/module.ts";

type RequestOf<Handler> = Handler extends (request: infer Request, ...rest: never[]) => unknown ? Request : never;

/** Functions that throw if the request can't be carried out. */
export type Checks = {
  readonly [Service in keyof AllHandlers]?: {
    readonly [Method in keyof AllHandlers[Service]]?: (request: RequestOf<AllHandlers[Service][Method]>) => void;
  };
};

const ON_LINUX = "use a host with the Linux daemon";

/** `what`: "publish ports". */
export function refuse(what: string, reason: string, alternative = ON_LINUX): never {
  throw forbidden(`a portable daemon can't ${what}, because ${reason}: ${alternative}`);
}

/** For all that concerns domains. */
export const refuseDomains = (): never => refuse("serve domains", "Caddy needs a network namespace");

/** For published ports that aren't TCP. */
export const refuseProtocol = (protocol: string): never =>
  refuse(`publish ${protocol.toUpperCase()} ports`, "it only relays TCP to sandboxes", "publish them on a host with the Linux daemon");

const refuseExposure = (): never => refuse("route a network for other machines", "only root can change routes");
const refuseConverting = (): never => refuse("convert Compose projects", "it doesn't follow Docker");
const refuseEtcd = (): never => refuse("keep a cluster in etcd", "that is for managers on Linux", "leave out the store");
/** Throws the message that says how to add the TCP module, if this build lacks it. */
function requireTcp(alternative?: string): void {
  try {
    compiledModule();
  } catch (error) {
    throw alternative === undefined ? error : unavailable(`${(error as Error).message}. Or else ${alternative}`);
  }
}
const refusePrograms = (): never =>
  refuse(
    "run programs or containers",
    "they need Linux's network namespaces",
    channels.areUnixSockets
      ? `connect a virtual machine with \`weft vm create\` or the API's field \`machine: {}\`, or a Node program with startHost(), or ${ON_LINUX}`
      : `connect a Node program with startHost(), or frames with the API's field \`machine: {}\` and openFrames(), or ${ON_LINUX}`,
  );

/** Options that configure the kernel's interfaces, NAT or sockets. */
const KERNEL_OPTIONS = /^(com\.docker\.network\.(bridge\.(?!enable_icc$)|host_ipv[46]$|advertise_addr_)|weft\.discover$)/;

function checkPorts(publish: readonly { readonly protocol: string }[]): void {
  for (const { protocol } of publish) if (!["", "tcp"].includes(protocol)) refuseProtocol(protocol);
  if (publish.length > 0) requireTcp();
}

function checkLabels(labels: Readonly<Record<string, string>>): void {
  const label = SETTING_LABELS.find((one) => labels[one]);
  if (label !== undefined) refuse(`apply ${label}`, "that needs the kernel's firewall", `leave it out, or ${ON_LINUX}`);
}

export function checksOf(controller: Pick<Controller, "networks" | "services">): Checks {
  const checkAttachment = ({ network, driverOptions }: Attachment__Output): void => {
    const [option] = Object.keys(driverOptions);
    if (option !== undefined) refuse(`apply the option ${option}`, "it is for the kernel's interfaces", "leave it out");
    // The request's own handler reports a network that doesn't exist.
    const { driver, name } = orNull(() => controller.networks.inspect(network).network) ?? {};
    if (driver === "routed") refuse(`join the routed network ${name}`, "that needs the kernel's routes", "use an overlay network");
  };
  const checkMembership = (reference: string | null | undefined): void => {
    const found = controller.services.summarize().find(({ service }) => [service.name, service.id].includes(reference ?? ""));
    if (found?.service.health) requireTcp();
  };
  return {
    network: {
      Create({ driver, ipamDriver, options, ingress }) {
        if (["macvlan", "ipvlan", "routed"].includes(driver))
          refuse(`create ${driver} networks`, "they need the kernel's interfaces and routes", `use bridge or overlay, or ${ON_LINUX}`);
        if (!["", "default", "null"].includes(ipamDriver))
          refuse(`use the IPAM plugin ${ipamDriver}`, "plugins belong to Docker", "leave out --ipam-driver");
        const option = Object.keys(options).find((key) => KERNEL_OPTIONS.test(key));
        if (option !== undefined) refuse(`apply the option ${option}`, "it is for the kernel's interfaces and NAT", "leave it out");
        if (ingress) requireTcp();
      },
      Expose: refuseExposure,
    },
    sandbox: {
      Create({ machine, namespacePath, argv, environment, supervisor, attachments, service, publish, publishAll, expose, dns, labels }) {
        const isForProgram = namespacePath !== "" || argv.length > 0 || environment.length > 0 || supervisor !== null;
        if (machine === null || isForProgram) refusePrograms();
        else if (machine.taps) refuse("create TAPs", "that needs root", "leave out --tap, and use the stream socket");
        else if (![0, ownUid()].includes(machine.ownerUid))
          refuse(`give sockets to user ${machine.ownerUid}`, "that needs root", "leave out --owner, or let that user start a daemon");
        if (attachments.length === 0 && service === "") requireTcp("name a network, with --network");
        checkPorts(publishAll ? [...publish, ...expose] : publish);
        if (dns !== null && dns.servers.length > 0)
          refuse(
            "use a sandbox's own DNS servers",
            "it asks from the host",
            "leave out --dns, and name them in the file of the setting resolvConf",
          );
        checkLabels(labels);
        checkMembership(service);
        attachments.forEach(checkAttachment);
      },
      Update({ publishAdd, settings, service }) {
        checkPorts(publishAdd);
        checkLabels(settings);
        checkMembership(service);
      },
      Started: refusePrograms,
    },
    endpoint: { Connect: ({ attachment }) => void (attachment && checkAttachment(attachment)) },
    service: {
      Create({ publish, domains, passwords, auth, sleep, health, labels }) {
        checkService({ publish, domains, passwords, auth, sleep, health, labels });
      },
      Update({ publishAdd, domainAdd, passwordAdd, auth, sleep, health, labelAdd }) {
        checkService({ publish: publishAdd, domains: domainAdd, passwords: passwordAdd, auth, sleep, health, labels: labelAdd });
      },
    },
    project: {
      Describe: () => refuse("describe Compose projects", "it doesn't follow Docker"),
      Share: () => refuse("share Compose projects", "it doesn't follow Docker"),
      Separate: () => refuse("separate Compose projects", "it doesn't follow Docker"),
      PreviewData: () => refuse("preview the data of Compose projects", "it doesn't follow Docker"),
      GetConversion: refuseConverting,
      SetConversion: refuseConverting,
      CheckMasquerade: refuseConverting,
      CheckFirewall: refuseConverting,
      KeepRules: refuseConverting,
      CheckPorts: refuseConverting,
    },
    node: {
      StartSession: () => refuse("serve `weft forward`", "the forwarder needs a network namespace"),
      SetObservation: ({ on }) =>
        void (on && refuse("observe Docker's containers", "that needs BPF", "`weft connections` shows its own sandboxes without that")),
    },
    staticPeer: {
      Add: ({ espTransport }) =>
        void (espTransport === "raw" && refuse("use raw ESP", "a raw socket needs root", "use --esp-transport udp")),
    },
    cluster: { Init: ({ store }) => void (store && refuseEtcd()), MoveStore: refuseEtcd },
  };
}

interface ServiceWishes {
  readonly publish: readonly { readonly protocol: string }[];
  readonly domains: readonly unknown[];
  readonly passwords: object;
  readonly auth: string | null | undefined;
  readonly sleep: object | null;
  readonly health: object | null;
  readonly labels: Readonly<Record<string, string>>;
}

function checkService({ publish, domains, passwords, auth, sleep, health, labels }: ServiceWishes): void {
  if (domains.length > 0 || Object.keys(passwords).length > 0 || auth) refuseDomains();
  if (sleep !== null) refuse("let members sleep", "it can't count their clients", `leave out --sleep, or ${ON_LINUX}`);
  checkPorts(publish);
  if (health !== null) requireTcp();
  checkLabels(labels);
}
