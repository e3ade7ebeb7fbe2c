// The rules that github.com/chaifeng/ufw-docker adds to /etc/ufw/after.rules, as iptables-save writes them.
const PRIVATE = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"];
const DENY = "ufw-docker-logging-deny";

const rules = (first: readonly string[], denied: readonly string[]): string[] => [
  "DOCKER-USER -j ufw-user-forward",
  ...first.map((rule) => `DOCKER-USER ${rule}`),
  ...PRIVATE.map((subnet) => `DOCKER-USER -s ${subnet} -j RETURN`),
  ...denied.flatMap((match) => PRIVATE.map((subnet) => `DOCKER-USER -d ${subnet} ${match} -j ${DENY}`)),
  "DOCKER-USER -j RETURN",
  `${DENY} -m limit --limit 3/min --limit-burst 10`,
  `${DENY} -j DROP`,
];

/** Earlier versions find new connections by TCP's flags, later ones by their state. Nothing is logged, because test kernels may lack LOG. */
export const UFW_DOCKER = {
  flags: rules(
    ["-p udp -m udp --sport 53 --dport 1024:65535 -j RETURN"],
    ["-p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN", "-p udp -m udp --dport 0:32767"],
  ),
  state: rules(
    ["-m conntrack --ctstate RELATED,ESTABLISHED -j RETURN", "-m conntrack --ctstate INVALID -j DROP", "-i docker0 -o docker0 -j ACCEPT"],
    ["-m conntrack --ctstate NEW"],
  ),
};

export const ufwDockerBlock = (all: readonly string[]): string =>
  [
    "*filter",
    ...["ufw-user-forward", DENY, "DOCKER-USER"].map((chain) => `:${chain} - [0:0]`),
    ...all.map((rule) => `-A ${rule}`),
    "COMMIT",
  ].join("\n");
