// Refuses to remove a service that would return without the restrictions that commands have added. Its containers' labels create it again.
import { forbidden } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { isRestricted } from "../../net/access.ts";
import { domainText } from "../../net/domain.ts";
import { lackOf } from "../../projects/access.ts";
import { toUnguard } from "../../projects/domain-advice.ts";
import { labelledDomains } from "../../projects/labels.ts";
import { isGuarded } from "../../records/domains.ts";
import { shownServiceName } from "../../records/projects.ts";
import type { ServiceRecord } from "../../records/records.ts";
import type { ViewContext } from "../state/context.ts";
import { asksOf } from "../views/inherited-access.ts";

export function refuseOpenReturn(context: Pick<ViewContext, "state" | "cluster" | "features">, service: ServiceRecord): void {
  const asked = asksOf(context, service).flatMap(({ domains, places = [] }) => domains ?? places);
  const added = (service.domains ?? []).filter((domain) => !labelledDomains(service).includes(domain) && isRestricted(domain));
  const lost = added.filter((domain) => lackOf(asked, [domain]) !== null);
  if (asked.length === 0 || (lost.length === 0 && !isGuarded(service))) return;
  const flags = [...toUnguard(service), ...lost.map((domain) => `--domain-rm ${shellWord(domainText(domain))}`)];
  throw forbidden(
    `the labels of its containers would create service ${shownServiceName(service)} again, without the restrictions that commands have added: remove the containers first, or remove these restrictions with \`weft service update ${flags.join(" ")} ${service.name}\``,
  );
}
