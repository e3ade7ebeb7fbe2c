// This folder has everything that only exists to work with hosts and daemons of 0.7.0, during an upgrade. The release after 0.8.0 deletes
// it, and the type check then shows its callers.
//
// This file recognises such a host. It has no protocol number, but lists words for its features.

export const PREVIOUS_RELEASE = "0.7.0";

/** 0.7.0 refuses a host that lacks a word which the cluster needs, and treats it as too old for the others. So hosts still send them. */
export const FEATURES_OF_PREVIOUS_RELEASE: readonly string[] = [
  ...["challenges", "compose-names", "deploy", "domain-options", "door-addresses", "door-reports", "doors", "egress", "encrypts-later"],
  ...["expiry", "faults", "handshake", "https", "ingress", "kept-addresses", "known-clients", "masquerade-claims", "owners", "parts"],
  ...["policies", "ports-masquerade", "project-ids", "project-networks", "projects", "public-addresses", "redirect-paths", "relay"],
  ...["request-options", "routed", "settings", "sleep", "snooping", "tcp-fallback", "theft"],
];

export interface WithFeatures {
  readonly features?: readonly string[] | undefined;
}

/** Reports whether the host has no protocol number, and so runs 0.7.0, or something older that managers refuse. */
export const awaitsUpgrade = ({ features = [] }: WithFeatures): boolean => !features.some((word) => word.startsWith("protocol-"));

/** Reports whether the host runs 0.7.0. */
export const runsPreviousRelease = (host: WithFeatures): boolean =>
  awaitsUpgrade(host) && FEATURES_OF_PREVIOUS_RELEASE.every((word) => host.features?.includes(word));
