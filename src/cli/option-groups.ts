// The headings in the --help and man pages of commands with many options. Groups and their options are shown in this order.
import type { Command, Option } from "commander";

/** Long option names by heading. Commands share a table, so a command may lack some of the options. */
type OptionGroups = Readonly<Record<string, readonly string[]>>;

/** The heading of the options that are in no group: those that all commands have. */
const GLOBAL_GROUP = "Global options:";

/** For `run` and `sandbox create`. */
export const SANDBOX_GROUPS: OptionGroups = {
  "Common options:": ["name", "network", "publish", "detach", "rm", "interactive", "tty", "env"],
  "Program and metadata:": ["user", "env-from", "log-opt", "label"],
  "Access control and rate limits:": ["egress", "ingress", "bandwidth"],
  "Services and ports:": ["service", "service-weight", "expose", "publish-all", "advertise"],
  "Addresses:": ["ip", "ip6", "mac-address", "link-local-ip", "egress-address"],
  "Names and DNS:": ["network-alias", "hostname", "domainname", "add-host", "link", "dns", "dns-search", "dns-opt"],
  "Network namespace:": ["netns", "sysctl"],
};

/** For `service create` and `service update`. */
export const SERVICE_GROUPS: OptionGroups = {
  "Common options:": [
    ...["name", "network", "publish", "publish-add", "publish-rm", "domain", "domain-add", "domain-rm"],
    ...["network-add", "network-rm", "if-missing"],
  ],
  "Health checks:": ["health", "no-health", "health-interval", "health-timeout", "health-retries"],
  "Authentication for domains:": ["password", "password-add", "password-rm", "auth", "no-auth"],
  "Scale to zero:": ["sleep", "no-sleep", "wake-by", "wake-timeout"],
  "Load balancing:": ["endpoint-mode", "affinity", "prefer", "drain"],
  "Traffic:": ["bandwidth", "no-bandwidth", "egress-address", "no-egress-address", "advertise", "no-advertise"],
  "Aliases and labels:": ["alias", "alias-add", "alias-rm", "label", "label-add", "label-rm"],
};

/** Call this after all options have been added. */
export function groupOptions(command: Command, groups: OptionGroups): void {
  for (const option of command.options) {
    option.helpGroup(Object.entries(groups).find(([, names]) => names.includes(option.name()))?.[0] ?? GLOBAL_GROUP);
  }
  // --help isn't among `options`.
  command.optionsGroup(GLOBAL_GROUP).helpOption(true);
  // Commander shows groups in the order of their first options, and the global options were added first.
  const order = Object.values(groups).flat();
  const rank = (option: Option): number => (order.includes(option.name()) ? order.indexOf(option.name()) : order.length);
  (command.options as Option[]).sort((a, b) => rank(a) - rank(b));
}
