// SandboxService.

import { invalidArgument } from "../base/errors.ts";
import { refersTo } from "../base/references.ts";
import type { Controller } from "../controller/controller.ts";
import type { CreateSandboxRequest, SandboxView } from "../controller/types.ts";
import type { DatapathService } from "../datapath/datapath-api.ts";
import { isSameService, parseComposeReference } from "../records/compose-references.ts";
import { idleLabels } from "../records/idle-labels.ts";
import { composeNamesOf } from "../records/projects.ts";
import type { SandboxRecord, ServiceRecord } from "../records/records.ts";
import { withComposeFilters } from "./compose-filters.ts";
import { attachRequest, exposedPorts, filePaths, portSpec, present, processId, programMessage, sandboxMessage } from "./convert.ts";
import type { CreateSandboxRequest__Output } from "./generated/weft/v1/CreateSandboxRequest.ts";
import type { VirtualMachine__Output } from "./generated/weft/v1/VirtualMachine.ts";
import { filtered, hasLabel, inNaturalOrder, type Matchers, matching } from "./lists.ts";
import type { AllHandlers } from "./server.ts";
import { messagesOf, warningFields } from "./warnings.ts";

const STATES: readonly string[] = ["created", "running", "asleep", "exited"];

/** `withJobs`: the ids of the sandboxes in which something other than their program is running. */
function statusOf({ sandboxes }: Controller, sandbox: SandboxRecord, withJobs: ReadonlySet<string>): string {
  if (sandboxes.asleepSince(sandbox) !== null) return "asleep";
  // An engine's container exists as long as it is running.
  return sandbox.engine === undefined && !withJobs.has(sandbox.id) ? sandboxes.programState(sandbox).state : "running";
}

const matchers = (controller: Controller, withJobs: ReadonlySet<string>): Matchers<SandboxView> => ({
  name: (value) => {
    const [isNamed, service] = [matching(value, ({ name }: SandboxRecord) => name), parseComposeReference(value)];
    return ({ sandbox }) => isNamed(sandbox) || isSameService(service, composeNamesOf(sandbox));
  },
  id: (value) => matching(value, ({ sandbox }) => sandbox.id),
  network:
    (value) =>
    ({ endpoints }) =>
      endpoints.some(({ network }) => refersTo(value, network.id, [network.name, network.composeName])),
  label:
    (value) =>
    ({ sandbox }) =>
      hasLabel(sandbox.labels, value),
  status: (value) => {
    if (!STATES.includes(value)) throw invalidArgument(`invalid filter 'status=${value}': use one of ${STATES.join(", ")}`);
    return ({ sandbox }) => statusOf(controller, sandbox, withJobs) === value;
  },
});

const membershipMessage = ({ name }: ServiceRecord, { service }: SandboxRecord) => ({
  service: name,
  serviceWeight: service?.weight ?? 0,
  availability: service?.draining ? "drain" : "active",
});

const machineRequest = ({ ownerUid, mtuBytes, taps }: VirtualMachine__Output) => ({
  ownerUid,
  taps,
  ...(mtuBytes === 0 ? {} : { mtuBytes }),
});

/** A list that `Update` changes or removes. */
function changedList<Name extends "egress" | "ingress">(
  name: Name,
  words: readonly string[],
  isRemoved: boolean,
): { readonly [N in Name]?: readonly string[] | null } {
  if (isRemoved && words.length > 0) throw invalidArgument(`${name} and no_${name} can't be combined: set one of them`);
  const changed = { [name]: isRemoved ? null : words } as { readonly [N in Name]: readonly string[] | null };
  return isRemoved || words.length > 0 ? changed : {};
}

const createRequest = (request: CreateSandboxRequest__Output): CreateSandboxRequest => ({
  ...present({ name: request.name, namespacePath: request.namespacePath, hostname: request.hostname, lease: request.lease }),
  ...(request.attachments.length === 0 ? {} : { networks: request.attachments.map(attachRequest) }),
  labels: request.labels,
  removeOnExit: request.removeOnExit,
  ...(request.dns === null ? {} : { dns: request.dns }),
  ...(request.publish.length === 0 ? {} : { publish: request.publish.map(portSpec) }),
  ...(request.expose.length === 0 ? {} : { expose: request.expose.map(exposedPorts) }),
  ...(request.publishAll ? { publishAll: true } : {}),
  ...present({ domainname: request.domainname }),
  ...(request.extraHosts.length === 0 ? {} : { extraHosts: request.extraHosts.map(({ name, address }) => ({ name, address })) }),
  ...(Object.keys(request.sysctls).length === 0 ? {} : { sysctls: request.sysctls }),
  ...(request.environment.length === 0 ? {} : { environment: request.environment }),
  ...present({ service: request.service, serviceWeight: request.serviceWeight }),
  ...(request.machine === null ? {} : { machine: machineRequest(request.machine) }),
  ...(request.egress.length === 0 ? {} : { egress: request.egress }),
  ...(request.ingress.length === 0 ? {} : { ingress: request.ingress }),
  ...(request.supervisor === null ? {} : { program: { argv: request.argv, supervisor: processId(request.supervisor) } }),
});

/** `stateDir`: the folder with the sandboxes' files and the output of background programs. */
export function sandboxHandlers(
  controller: Controller,
  datapath: Pick<DatapathService, "refusalsHeard" | "info">,
  stateDir: string,
): AllHandlers["sandbox"] {
  // Object.assign, because a list may have thousands of records, and a spread would copy each one.
  const withProgram = (record: SandboxRecord, withJobs: ReadonlySet<string>, view?: SandboxView) => {
    const { warnings, diagnostics } = warningFields(controller.sandboxes.warnings(record), controller.names);
    return Object.assign(sandboxMessage(record, stateDir, view), filePaths(controller.sandboxes.stackOwner(record), stateDir), {
      warnings: [...warnings, ...(view?.discarded ?? [])],
      diagnostics,
      state: statusOf(controller, record, withJobs),
      program: programMessage(record, controller.sandboxes.programState(record)),
      diagnosis: controller.sandboxes.missedPorts(record)[0] ?? view?.unhealthy ?? null,
      asleepSince: controller.sandboxes.asleepSince(record) ?? "",
    });
  };
  const message = (view: SandboxView, withJobs: ReadonlySet<string>) =>
    Object.assign(withProgram(view.sandbox, withJobs, view), view.service === null ? {} : membershipMessage(view.service, view.sandbox), {
      linkEnvironment: { ...view.linkEnvironment },
      links: view.linked.map(({ alias, sandbox: { name } }) => `/${name}:/${view.sandbox.name}/${alias}`),
    });
  const jobsIn = (record: SandboxRecord): Promise<ReadonlySet<string>> => controller.sandboxes.withJobs([record]);
  return {
    async Create(request) {
      const view = await controller.leases.creating(request.lease, () => controller.sandboxes.create(createRequest(request)));
      const discarded = [...(view.discarded ?? []), ...idleLabels("sandbox", request.labels)];
      return { sandbox: message({ ...view, discarded }, new Set()) };
    },
    async List(request) {
      const all = controller.sandboxes.list();
      const withJobs = await controller.sandboxes.withJobs(all.map(({ sandbox }) => sandbox));
      const views = filtered(all, withComposeFilters(controller, request.filters), matchers(controller, withJobs));
      return { sandboxes: inNaturalOrder(views, ({ sandbox }) => sandbox.name).map((view) => message(view, withJobs)) };
    },
    async Inspect(request) {
      const view = controller.sandboxes.inspect(request.sandbox);
      const sandbox = message(view, await jobsIn(view.sandbox));
      const mayHaveOne = view.sandbox.stack.kind === "given" && datapath.info().fastPath.by === "kernel";
      const reason = mayHaveOne ? await controller.sandboxes.whyNoFastPath(view.sandbox) : null;
      return { sandbox: reason === null ? sandbox : { ...sandbox, fastPathObstacle: reason } };
    },
    async Update(request) {
      const { sandbox, publishAdd, publishRemove, service, serviceWeight, availability } = request;
      const changes = {
        ...{ publishAdd: publishAdd.map(portSpec), publishRemove: publishRemove.map(portSpec) },
        ...(service === undefined ? {} : { service }),
        ...present({ serviceWeight, availability }),
        ...(Object.keys(request.settings).length === 0 ? {} : { settings: request.settings }),
        ...changedList("egress", request.egress, request.noEgress),
        ...changedList("ingress", request.ingress, request.noIngress),
      };
      const view = await controller.sandboxes.update(sandbox, changes);
      return { sandbox: message(view, await jobsIn(view.sandbox)) };
    },
    async Remove(request) {
      const removed = await controller.sandboxes.remove(request.sandbox, request.force);
      return { sandbox: sandboxMessage(removed, stateDir) };
    },
    async Stop({ sandbox, signal, timeoutSeconds }) {
      const timeout = timeoutSeconds === undefined ? {} : { timeoutS: timeoutSeconds };
      const stopped = await controller.sandboxes.stop(sandbox, { ...present({ signal }), ...timeout });
      return { sandbox: withProgram(stopped, await jobsIn(stopped)) };
    },
    async Rename(request) {
      const renamed = await controller.sandboxes.rename(request.sandbox, request.name);
      return { sandbox: withProgram(renamed, await jobsIn(renamed)) };
    },
    async Started(request) {
      if (request.process === null) throw invalidArgument("the process is missing: specify its pid and start time");
      const supervisor = request.supervisor === null ? null : processId(request.supervisor);
      await controller.sandboxes.programStarted(request.sandbox, { process: processId(request.process), supervisor });
      return {};
    },
    async ListRefused(request) {
      // `weft run` asks as soon as its program has ended, perhaps because of the last refusal.
      await datapath.refusalsHeard();
      const { wanted, callers } = controller.allowlists.refused(request.sandbox);
      const ofOneOffs = messagesOf(controller.allowlists.oneOffWarnings(request.sandbox), controller.names);
      const warnings = [...ofOneOffs, ...controller.allowlists.nameWarnings(request.sandbox)];
      return { destinations: wanted.map((one) => ({ ...one })), callers: callers.map((one) => ({ ...one })), warnings };
    },
  };
}
