// Finds out which needs of tests (needs.ts) this machine can't meet, and why. It installs missing packages only as root with namespaces
// and TUN. Anywhere else, such as in a container that builds a distribution's package, it changes nothing.
import { userInfo } from "node:os";
import { whyNoTcp } from "../../scripts/build.ts";
import { failureOf, namespaceAccess, rootProblem } from "../../scripts/namespaces.ts";
import { checkCargo, debianPackages, missingPackages } from "../../scripts/setup.ts";
import { report, step } from "../../scripts/steps.mjs";
import { LATEST_RELEASE, requireCommit } from "../support/packages/releases.ts";
import { confinement, confinementProblem } from "./confinement.ts";
import { packagesFor } from "./needs.ts";

/** What the tests with real traffic use of the kernel. */
const KERNEL = {
  TAPs: "ip tuntap add probe mode tap",
  veth: "ip link add probe type veth",
  bridges: "ip link add probe type bridge",
  VXLAN: "ip link add probe type vxlan id 1 dstport 4789",
  macvlan: "ip link add probe type veth && ip link add link probe type macvlan",
  IPv6: "ip link set lo up && ping -c 1 ::1",
  nftables: "nft 'add table inet probe; add table bridge probe'",
};

async function kernelProblem(prefix: readonly string[]): Promise<string | null> {
  for (const [name, command] of Object.entries(KERNEL)) {
    const failure = await failureOf([...prefix, "unshare", "--net", "sh", "-c", command]);
    if (failure !== null)
      return `this kernel doesn't offer ${name} (\`${command}\` fails): load its module, or use a distribution's kernel`;
  }
  return null;
}

/** ssh refuses a user without an account, such as that of `docker run --user 1234`. */
function accountProblem() {
  try {
    userInfo();
    return null;
  } catch {
    return `ssh needs an entry for user ${process.getuid?.()} in /etc/passwd: add one with useradd`;
  }
}

function historyProblem() {
  try {
    requireCommit(LATEST_RELEASE);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

async function ipv6Problem(prefix: readonly string[]): Promise<string | null> {
  const listen = 'const server = net.createServer().listen(0, "::1", () => server.close())';
  if ((await failureOf([...prefix, process.execPath, "--eval", listen])) === null) return null;
  return "programs can't listen on ::1: set the sysctl net.ipv6.conf.lo.disable_ipv6=0, and boot without ipv6.disable=1";
}

/**
 * @returns the reason for each
 * need that isn't met, the prefix of a command that creates namespaces, and why tests can't be confined (confinement.ts)
 */
export async function examineMachine(
  needs: readonly string[],
): Promise<{ lacks: ReadonlyMap<string, string>; prefix: readonly string[]; whyUnconfined: string | null }> {
  const lacks: Map<string, string> = new Map();
  const note = (need: string, reason: string | null) => reason !== null && lacks.set(need, reason);
  if (process.platform !== "linux") note("linux", "they need Linux");
  note("root", await rootProblem());
  const { prefix, problem } = await namespaceAccess();
  note("namespaces", problem);
  if (needs.includes("cargo")) await checkCargo().catch((error: Error) => note("cargo", error.message));
  note("openssh-client", accountProblem());
  if (needs.includes("history")) note("history", historyProblem());

  const packages = packagesFor(needs);
  if (!lacks.has("root") && Object.keys(packages).length > 0) await step("Debian packages", () => debianPackages(packages)).catch(report);
  const missing = await missingPackages(packages);
  const advice = `packages are missing: on Debian, run \`sudo apt-get install ${missing.join(" ")}\``;
  for (const name of missing) note(name, process.platform === "linux" ? advice : `they need what Debian has in ${missing.join(", ")}`);
  if (needs.includes("tcp")) note("tcp", whyNoTcp());

  const canProbe = !["namespaces", "iproute2", "iputils-ping", "nftables"].some((need) => lacks.has(need));
  if (needs.includes("namespaces") && canProbe) note("namespaces", await kernelProblem(prefix));
  const whyUnconfined = lacks.get("root") ?? (await confinementProblem());
  if (needs.includes("ipv6")) note("ipv6", await ipv6Problem(whyUnconfined === null ? confinement({ hasIpv6: true }) : []));
  return { lacks, prefix, whyUnconfined };
}
