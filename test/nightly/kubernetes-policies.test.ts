// Upstream's own end-to-end tests of NetworkPolicy, on three nodes with Weft's network. WEFT_TEST_FOCUS chooses some by a regular expression.
// @needs kubernetes-tests
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import type { KubernetesCluster } from "../support/kubernetes/kubernetes-cluster.ts";
import { runningCluster } from "../support/kubernetes/kubernetes-network.ts";
import { outcome } from "../support/oracle/machine.ts";
import { AGNHOST, CONFORMANCE, conformancePrograms } from "../support/programs/kubernetes-node.ts";

const HOUR_MS = 3_600_000;
/** One of each kind of rule and of change. `npm run nightly` runs all 47, which takes five times as long. */
const KINDS = [
  ...["default-deny-all", "Multiple PodSelectors", "except clause", "egress access on one named port", "Egress specified together"],
  ...["UDP should enforce policy based on Ports", "updated policy", "they are deleted", "to updated pod", "from updated namespace"],
];
const FOCUS = `Netpol.*(${KINDS.join("|")})`;
/** SCTP needs a module of the kernel, and the names of tests that need it say so. */
const SKIPPED = "SCTPConnectivity";

let cluster: KubernetesCluster;

beforeAll(async () => {
  await conformancePrograms();
  cluster = await runningCluster("weft");
  const image = {
    // As test/utils/image/manifest.go of the module calls it.
    tag: "registry.k8s.io/e2e-test-images/agnhost:2.59",
    files: { agnhost: AGNHOST },
    entrypoint: ["/agnhost", "pause"],
  };
  for (const node of cluster.nodes) await node.importImage(image);
}, HOUR_MS);
afterAll(() => cluster?.end(), 60_000);

it(
  "passes Kubernetes' tests of NetworkPolicy",
  async () => {
    const [node] = cluster.nodes;
    const focus = process.env.WEFT_TEST_FOCUS ?? FOCUS;
    const flags = ["--provider=skeleton", "--ginkgo.v", "--ginkgo.no-color", `--ginkgo.focus=${focus}`, `--ginkgo.skip=${SKIPPED}`];
    const program = [CONFORMANCE, `--kubeconfig=${cluster.api.admin}`, "--ginkgo.timeout=4h", ...flags];
    // The log has the output so far.
    const log = join(node!.machine.lab.folder, "conformance.log");
    const run = ["sh", "-c", `exec "$@" > ${log} 2>&1`, "sh", ...program];
    const { code } = await outcome(["nsenter", `--net=/proc/${node!.machine.init}/ns/net`, ...run], { timeoutMs: 4 * HOUR_MS });
    const text = readFileSync(log, "utf8");
    const [, ran = 0, failed = 0] = (/Ran (\d+) of .*\n.*?(\d+) Failed/.exec(text) ?? []).map(Number);
    expect(ran).toBeGreaterThanOrEqual(focus === FOCUS ? KINDS.length : 1);
    const failures = new Set(text.split("\n").filter((line) => line.includes("[FAIL]")));
    expect({ code, failed, failures: [...failures] }).toEqual({ code: 0, failed: 0, failures: [] });
  },
  4 * HOUR_MS,
);
