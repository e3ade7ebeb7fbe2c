// The warnings and notes that must reach the user as all errors do: at notify.url, on the map and in the verdict of `weft doctor`.
//
// Their severity stays, because scripts rely on it. Left out are those that healthy servers have, such as a `ports:` line that Docker
// ignores too, and those whose harm has an error of its own. A code that is only sometimes urgent says so where it is raised.

const EXPOSE_A_SERVICE = [
  "conversion-lost",
  "database-exposed",
  "domain-bypassed",
  "domain-hides-visitors",
  "domain-past-allowlist",
  "domain-path-closed",
  "domain-path-unprotected",
  "door-client-hidden",
  "door-outdated",
  "firewall-opens-port",
  "host-cloned",
  // It may be a misspelt password.
  "label-unknown",
  "network-unencrypted",
  "policy-orphaned",
  "rules-bypassed",
  "rules-outdated",
  "theft-unfinished",
] as const;

const ENDANGER_DATA = [
  "copies-differ",
  // Backups often run that way.
  "policy-refuses-run",
  "project-not-separated",
  "project-waiting",
] as const;

const KEEP_A_SITE_DOWN = [
  "container-cut-off",
  "container-exited",
  "container-restarting",
  "container-settings-lost",
  "dns-not-redirected",
  "domain-auth-missing",
  "domain-login-down",
  "domain-protocol",
  "domain-target-down",
  "door-blocked-by-member",
  "door-blocked-by-network",
  "egress-address-idle",
  "encryption-needed",
  "host-down",
  "keys-await-upgrade",
  "keys-equal-ids",
  "label-from-image",
  "member-unhealthy",
  "member-unreachable",
  "parent-empty",
  "port-not-listening",
  "portable-memory-limit",
  "portable-socket-limit",
  "portable-without-tcp",
  "ports-docker-proxy",
  "service-ports-unreachable",
  "sleep-host-port",
  "sleep-unit-missing",
  "vm-wrong-mac",
] as const;

const HIDE_OTHER_PROBLEMS = ["inspect-failed", "notify-failed"] as const;

export const URGENT = [...EXPOSE_A_SERVICE, ...ENDANGER_DATA, ...KEEP_A_SITE_DOWN, ...HIDE_OTHER_PROBLEMS];
