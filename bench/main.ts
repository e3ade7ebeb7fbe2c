// `npm run bench`: prepares the machine, builds, and runs bench/run.ts. Other load on the machine distorts the figures.
import { build, SENDER_STAGE } from "../scripts/build.ts";
import { BALANCER_PACKAGES, BENCH_PACKAGES, DEMO_PACKAGES, setup } from "../scripts/setup.ts";
import { report } from "../scripts/steps.mjs";

const PACKAGES = {
  ...DEMO_PACKAGES,
  ...BENCH_PACKAGES,
  ...BALANCER_PACKAGES,
  "bind9-dnsutils": "dig", // outage
  openssl: "openssl", // outage
  "openssh-client": "ssh", // forward
  passt: "pasta", // rootless
  "qemu-system-x86": "qemu-system-x86_64", // machines
};

try {
  await setup({ packages: PACKAGES, privileged: true });
  await build([SENDER_STAGE]);
} catch (error) {
  report(error);
  process.exit(1);
}
const { main } = await import("./run.ts");
process.exit(await main());
