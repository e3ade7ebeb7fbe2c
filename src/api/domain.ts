// DomainService.
import { invalidArgument } from "../base/errors.ts";
import { compareText } from "../base/text.ts";
import type { Controller } from "../controller/controller.ts";
import type { Held } from "../doors/certificates/rows.ts";
import type { DoorAdmin } from "../doors/doors.ts";
import { domainText } from "../net/domain.ts";
import { shownServiceName } from "../records/projects.ts";
import { domainMessage } from "./domain-messages.ts";
import type { DomainCertificate } from "./generated/weft/v1/DomainCertificate.ts";
import type { AllHandlers } from "./server.ts";

const certificateMessage = ({ names, source, issuer, serial, notAfter }: Held): DomainCertificate => ({
  names,
  source,
  issuer,
  serial,
  notAfter,
});

export function domainHandlers(doors: DoorAdmin, controller: Pick<Controller, "projects" | "services">): AllHandlers["domain"] {
  return {
    async List() {
      const shown = new Map(controller.services.summarize().map(({ service }) => [service.name, shownServiceName(service)]));
      const domains = doors.list().map(({ domain, service, restrictions, certificate, isOpen, isUnchecked, problem }) => ({
        ...{ domain: domainMessage(domain), service, open: isOpen, unchecked: isUnchecked, problem: problem ?? "" },
        restrictions: restrictions.map((kind) => (kind === "passwords" ? "password" : kind)),
        serviceDisplayName: shown.get(service) ?? service,
        certificate: certificate && certificateMessage(certificate),
      }));
      const refused = controller.projects.refusedDomains().map(({ domain, service, host, reason }) => ({
        ...{ domain: domainMessage(domain), service, open: false, unchecked: false, certificate: null },
        problem: `${host === "" ? "a label" : `a label on host ${host}`} asks for ${domainText(domain)}, but ${reason}`,
      }));
      return { domains, refused };
    },
    async ListCertificates() {
      const sorted = doors.certificates().toSorted((a, b) => compareText(a.names.join(), b.names.join()));
      return { certificates: sorted.map(certificateMessage) };
    },
    async StoreCertificate({ certificate, key }) {
      const { stored, warnings } = await doors.store({ certificate, key });
      return { certificate: certificateMessage(stored), warnings: [...warnings] };
    },
    async RemoveCertificate({ name }) {
      await doors.remove(name);
      return {};
    },
    async Renew({ names, all }) {
      if (all && names.length > 0) throw invalidArgument("--all can't be combined with names: use one of them");
      return { names: [...(await doors.renew(all ? null : names))] };
    },
    async ListDnsZones() {
      const zones = doors.dnsZones().map((one) => ({ ...one, names: [...one.names] }));
      return { zones: zones.sort((a, b) => compareText(a.zone, b.zone)) };
    },
    async SetDnsZone(request) {
      const { zone, warnings } = await doors.setDnsZone({ ...request, waitMs: request.waitMs || null });
      return { zone, warnings: [...warnings] };
    },
    async RemoveDnsZone({ zone }) {
      await doors.removeDnsZone(zone);
      return {};
    },
    async ListAddresses({ network }) {
      const networks = (await doors.addresses(network || null)).map((one) => ({
        network: one.network,
        subnets: [...one.subnets],
        addresses: [...one.addresses],
        warnings: [...one.warnings],
        notes: [...one.notes],
      }));
      return { networks };
    },
    Authority: async () => ({ certificate: await doors.authority() }),
  };
}
