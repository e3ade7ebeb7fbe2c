// The names of a container's interfaces. Docker ignores the name that a plugin returns, and appends the first free number to a prefix. So
// "lan0" needs only the prefix "lan". For other names of Compose's `interface_name`, Docker gets a prefix that no other interface has, and
// Weft renames the interface before the program starts (gateways.ts).
//
// Docker doesn't know these names, so it would give "eth1" to another interface, too. If a container has such a name, Weft numbers all its
// own interfaces there.
import { invalidArgument } from "../../base/errors.ts";
import type { StoredContainer } from "../mirror/files/container.ts";

const PREFIX_OPTION = "com.docker.network.container_iface_prefix";
const ETH = "eth";
const NUMBERED = /^eth(0|[1-9]\d*)$/;

export interface Naming {
  /** The name that the user has chosen; empty: none. */
  readonly chosen: string;
  readonly options: Readonly<Record<string, string>>;
  /** Null: Docker's files can't be read. */
  readonly container: StoredContainer | null;
  /** The names that the container's other interfaces have, or will get from Weft. */
  readonly taken: readonly string[];
  /** Reports whether the Docker network with this id has Weft's driver. */
  isOwn(network: string): boolean;
}

/** Reports whether the user has chosen a name that Docker could give another interface of the container. */
export function hasNumberedName(container: StoredContainer, chosen: string): boolean {
  const isAlone = container.planned.length <= 1 && container.isStarting;
  const names = [chosen, ...container.planned.map(({ interfaceName }) => interfaceName)];
  return names.some((name) => NUMBERED.test(name) && !(isAlone && name === `${ETH}0`));
}

/** Returns the prefix for Docker, or the name that Weft sets itself. Throws if the chosen name can't be had. */
export function nameInterface({ chosen, options, container, taken, isOwn }: Naming): { prefix: string } | { renamed: string } {
  const prefix = (chosen === "" ? options[PREFIX_OPTION] || ETH : /^(.*\D)0$/.exec(chosen)?.[1]) ?? null;
  const isNumbered = container !== null && hasNumberedName(container, chosen);
  const refuse = (why: string): never => {
    throw invalidArgument(
      `the interface can't have the name ${chosen}, because ${why}: choose another name, such as ${chosen === "lan0" ? "net0" : "lan0"}`,
    );
  };
  if (taken.includes(chosen)) return refuse("another interface of the container has it");
  if (prefix !== null && !(prefix === ETH && isNumbered)) return { prefix };
  if (container === null) return refuse("Weft can't read Docker's files");
  const foreign = container.planned.filter(({ network, interfaceName }) => interfaceName === "" && !isOwn(network?.id ?? ""));
  const byDocker = foreign.map((_, n) => `${ETH}${n}`);
  if (byDocker.includes(chosen)) return refuse("Docker gives it to an interface on a network with another driver");
  if (chosen !== "") return { renamed: chosen };
  const used = [...byDocker, ...taken, ...container.planned.map(({ interfaceName }) => interfaceName)];
  for (let n = 0; ; n++) if (!used.includes(`${ETH}${n}`)) return { renamed: `${ETH}${n}` };
}
