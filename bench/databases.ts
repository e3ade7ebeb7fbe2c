// What does an application notice of a database on a second host? PostgreSQL and redis, over a cluster's default overlay, Tailscale's
// wireguard-go, and the kernel's plain VXLAN. With Weft and VXLAN, clients and servers are in namespaces with veths, like containers.
// wireguard-go's are on the hosts themselves, which saves it a bridge.
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { inNamespace } from "../scripts/lab/netns.ts";
import { makeOnce } from "../scripts/make-once.mjs";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { unpack, withDependencies } from "../test/support/oracle/packages.ts";
import { soon } from "./time.ts";
import { defaultCluster, kernelOverlay, lab } from "./topology.ts";
import { tunnelPair } from "./tunnels.ts";

export const subjects = ["Weft, encrypted", "with wireguard-go", "plain VXLAN"];
export const isShuffled = true;

export const metrics = {
  pg1: { title: "pgbench -S, 1 client", unit: "1/s", digits: 0 },
  pg16: { title: "pgbench -S, 16 clients", unit: "1/s", digits: 0 },
  redis1: { title: "redis GET, 1 client", unit: "1/s", digits: 0 },
  redis16: { title: "redis GET, 16 clients", unit: "1/s", digits: 0 },
  dump: { title: "pg_dump of a million rows", unit: "s", digits: 2 },
};

const AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"];

/** Unpacks the programs, because installing them would start their services. Returns the words that put them into PATH. */
async function programs() {
  const isOwn = (name: string) => /^(postgresql|redis)/.test(name);
  const root = await makeOnce(join(ROOT, "build/bench-databases"), async (made) =>
    unpack(made, await withDependencies(["postgresql", "redis-server"]), isOwn),
  );
  const postgres = join(root, "usr/lib/postgresql", readdirSync(join(root, "usr/lib/postgresql"))[0] ?? "", "bin");
  const libraries = join(root, "usr/lib", readdirSync("/usr/lib").find((name) => name.endsWith("-linux-gnu")) ?? "");
  return ["env", `PATH=${postgres}:${root}/usr/bin:/usr/bin`, `LD_LIBRARY_PATH=${libraries}`, "PGUSER=postgres", "LC_ALL=C"];
}

async function prepare() {
  const env = await programs();
  const overlay = await defaultCluster("db", "10.236.0");
  const wireguard = await tunnelPair("Tailscale's wireguard-go", "dw", "10.219.0");
  const paths = [await overlay("bench"), wireguard, await kernelOverlay("dk", "10.237.0", true)];
  const folder = mkdtempSync(join(tmpdir(), "weft-databases-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  chmodSync(folder, 0o755);
  for (const [number, { server, address }] of paths.entries()) {
    const data = join(folder, String(number));
    mkdirSync(data);
    await run(["chown", "65534", data]);
    await run([...env, ...AS_NOBODY, "sh", "-ec", 'initdb -NU postgres "$0"; echo host all all all trust >"$0/pg_hba.conf"', data]);
    const log = join(lab.folder, `databases-${number}.log`);
    lab.start(server, [...env, ...AS_NOBODY, "postgres", "-FD", data, "-h", "*", "-k", "", "-c", "autovacuum=off"], { log });
    lab.start(server, [...env, "redis-server", "--save", "", "--protected-mode", "no"], { log });
    await soon(() => run(inNamespace(server, [...env, "pgbench", "-h", address, "-iq", "-s10", "--unlogged-tables"])));
  }
  return { env, paths };
}

let prepared: ReturnType<typeof prepare> | undefined;

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<keyof typeof metrics, number>> {
  prepared ??= prepare();
  const { env, paths } = await prepared;
  const { client, address } = paths[subjects.indexOf(subject)]!;
  const call = (words: string) => run(inNamespace(client, [...env, ...words.split(" "), "-h", address]));
  const rate = async (words: string, pattern: RegExp) => {
    const output = await call(words);
    if (!pattern.test(output)) throw new StepError(`${subject}: \`${words}\` has no result`, output);
    return Number(pattern.exec(output)?.[1]);
  };
  const pg = (clients: number) => rate(`pgbench -nS -c${clients} -T${Math.ceil(seconds)}`, /^tps = ([\d.]+)/m);
  const redis = (clients: number) =>
    rate(`redis-benchmark --csv -t get -c ${clients} -n ${Math.round(5000 * Math.sqrt(clients) * seconds)}`, /"GET","([\d.]+)"/);
  const rates = { pg1: await pg(1), pg16: await pg(16), redis1: await redis(1), redis16: await redis(16) };
  const startedMs = performance.now();
  await call("pg_dump --no-sync -f /dev/null");
  return { ...rates, dump: (performance.now() - startedMs) / 1000 };
}
