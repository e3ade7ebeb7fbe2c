// What do containers notice while their host's daemon is killed, hung, restarted, upgraded or replaced? The hosts are stock machines with
// systemd, Docker and the packages. All clients run at the same time (test/support/stock/outage-scene.ts), until the next daemon has
// settled.
import { setTimeout as wait } from "node:timers/promises";
import { dim } from "../scripts/steps.mjs";
import { Lab } from "../test/support/hosts.ts";
import { type Noticed, OutageScene as Scene } from "../test/support/stock/outage-scene.ts";

const HANG_MS = 8000;
/** A daemon does some of its start after it has reported that it is ready. */
const AFTER_MS = 2000;
/** A gap up to this long has no failed or late attempt. */
const UNNOTICED_MS = 300;
const UNITS = "weft.service weft.socket weft-docker.socket";
const BY_HAND = "setsid weft daemon --replace --set docker.plugin=/run/docker/plugins/weft.sock >>/run/weft.log 2>&1 </dev/null &";
const PID = "$(cat /var/lib/weft/lock)";

/** @param script runs as root on the host whose daemon goes away */
const sh = (scene: Scene, script: string) => scene.a.system.must("sh", "-ec", script);

/** @param script makes another daemon take over */
const untilNext = (scene: Scene, script: string) =>
  sh(scene, `old=${PID}; ${script}\nwhile [ "${PID}" = $old ]; do sleep 0.2; done; sleep 1; weft status --wait 30s`);

const EVENTS: Record<string, (scene: Scene) => Promise<Noticed[]>> = {
  "kill -9": (scene) =>
    scene.during(async (isAway) => {
      await Promise.all([untilNext(scene, "kill -9 $old"), wait(500).then(isAway)]);
    }, AFTER_MS),
  "hung for 8 s": (scene) =>
    scene.during(async (isAway) => {
      await sh(scene, `kill -STOP ${PID}`);
      isAway();
      await wait(HANG_MS);
      await sh(scene, `kill -CONT ${PID}`);
    }, AFTER_MS),
  "systemctl restart": (scene) => scene.during(() => sh(scene, "systemctl restart weft"), AFTER_MS),
  "apt install": (scene) => scene.during(() => sh(scene, "apt-get install --yes --reinstall /home/me/build/packages/weft_*.deb"), AFTER_MS),
  async "--replace"(scene) {
    await untilNext(scene, `systemctl stop ${UNITS}; ${BY_HAND}`);
    const noticed = await scene.during(() => untilNext(scene, BY_HAND), AFTER_MS);
    await sh(scene, `kill ${PID}; flock /var/lib/weft/lock true; systemctl start ${UNITS}`);
    return noticed;
  },
};

export const subjects = Object.keys(EVENTS);

export const metrics = {
  establishedS: { title: "longest gap: established, on one host or unencrypted", unit: "s", digits: 2 },
  lostPackets: { title: "lost of 50 datagrams a second in such a flow", unit: "packets", digits: 0 },
  newS: { title: "longest gap: new, to neighbours, outbound and to published ports", unit: "s", digits: 2 },
  dnsS: { title: "longest gap: DNS for neighbours and outside names", unit: "s", digits: 2 },
  clusterDnsS: { title: "longest gap: DNS for services and other hosts", unit: "s", digits: 2 },
  nxdomains: { title: "NXDOMAIN for a name that exists", unit: "answers", digits: 0 },
  engineS: { title: "longest gap: encrypted between hosts, and new to services and domains", unit: "s", digits: 2 },
  errors: { title: "refused, reset or answered with an error", unit: "attempts", digits: 0 },
  forbidden: { title: "let through against an allowlist", unit: "connections", digits: 0 },
};

function figures(all: readonly Noticed[]): Record<keyof typeof metrics, number> {
  const of = (wanted: Noticed["traffic"]) => all.filter(({ traffic }) => traffic === wanted);
  const gapS = (traffic: Noticed["traffic"]) => Math.max(...of(traffic).map(({ gapMs }) => gapMs)) / 1000;
  const count = (some: readonly Noticed[], counts: (outcome: string) => boolean) =>
    some.flatMap(({ outcomes }) => Object.entries(outcomes)).reduce((sum, [outcome, times]) => sum + (counts(outcome) ? times : 0), 0);
  const allowed = all.filter(({ traffic }) => traffic !== "forbidden");
  return {
    establishedS: gapS("established"),
    lostPackets: Math.max(...of("established").map(({ isFlow, outcomes }) => (isFlow ? (outcomes.timeout ?? 0) : 0))),
    newS: gapS("new"),
    dnsS: gapS("dns"),
    clusterDnsS: gapS("dns-cluster"),
    nxdomains: count(allowed, (outcome) => outcome === "NXDOMAIN"),
    engineS: gapS("engine"),
    errors: count(allowed, (outcome) => !["ok", "timeout", "NXDOMAIN"].includes(outcome)),
    forbidden: count(of("forbidden"), (outcome) => outcome === "ok"),
  };
}

/** Prints the clients that have noticed something. */
function printNoticed(all: readonly Noticed[]) {
  for (const { traffic, label, gapMs, gapFromMs, outcomes } of all.toSorted((x, y) => x.label.localeCompare(y.label))) {
    const failures = Object.entries(outcomes).flatMap(([outcome, times]) => (outcome === "ok" ? [] : `${times} ${outcome}`));
    if (traffic === "forbidden" || (gapMs <= UNNOTICED_MS && failures.length === 0)) continue;
    const [gap, from] = [gapMs, gapFromMs].map((ms) => (ms / 1000).toFixed(2).padStart(6));
    console.log(dim(`          ${label.padEnd(32)} ${gap} s, from ${from}  ${failures.join(", ")}`));
  }
}

const lab = new Lab();
let started: Promise<Scene> | undefined;
let measured = 0;

export async function measure(subject: string, { rounds }: { rounds: number }): Promise<Record<string, number>> {
  let isOver = true;
  started ??= Scene.start(lab);
  try {
    const noticed = await EVENTS[subject]!(await started);
    printNoticed(noticed);
    isOver = ++measured === rounds * subjects.length;
    return figures(noticed);
  } finally {
    if (isOver) await lab.dispose();
  }
}
