// The first steps of the daemon's start: check the host, take the lock on the state directory, and open the store.
import { closeSync, mkdirSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { checkSocketPath } from "../api/socket-path.ts";
import { ignore, job } from "../base/jobs.ts";
import { refillReserve } from "../base/reserve.ts";
import { flowsPath, OUTAGE_S_IN_CLUSTER, RELAY_MBIT_MANAGER } from "../config/defaults.ts";
import { parseEntryAhead } from "../controller/state/state.ts";
import { WeftDatapath } from "../datapath/datapath.ts";
import type { DatapathOptions } from "../datapath/datapath-api.ts";
import { readRecord, recordPath } from "../nat/forwarding-record.ts";
import { checkPrivileges, checkTun, underlayMtu } from "../netns/host.ts";
import { native } from "../ports/native.ts";
import { removeOrphanedGateways } from "../purge/purge.ts";
import { openLmdbStore, readAhead, STORE_FILE, type StoreAhead } from "../store/lmdb.ts";
import { markClosed } from "../store/lmdb-probe.ts";
import type { Store } from "../store/store.ts";
import { requireReplaceable } from "./replaceable.ts";
import { type Common, lateModules, logTo, type Startup } from "./startup.ts";
import {
  isLockSigned,
  lockStateDir,
  makeStateDir,
  refusePortableState,
  requireWritable,
  signLock,
  takeStateDir,
  waitForKilledOwner,
} from "./state-dir.ts";
import { systemctl } from "./units.ts";

const SOCKET_FOLDER_MODE = 0o755;
const REFILL_MS = 60_000;
const WRITABLE_MS = 3000;

/** Returns the MTU of the underlay. */
export async function checkHost({ config, log, replace, inherited }: Startup): Promise<number> {
  refusePortableState(config.stateDir);
  checkPrivileges();
  checkTun();
  readRecord(recordPath(config.stateDir)); // it may refuse the start, which must happen before the store is migrated
  await waitForKilledOwner(config.stateDir, log);
  if (!replace && inherited.api === null) await checkSocketPath(config.socket);
  return await underlayMtu(config.underlayAddresses);
}

interface Locked {
  readonly datapath: WeftDatapath;
  readonly options: DatapathOptions;
  /** What was read from the store while the replaced daemon was still running. */
  readonly ahead: StoreAhead | null;
}

/**
 * Locks the state directory, and prepares the data path. Sandboxes have no traffic from the moment when a replaced daemon releases the
 * lock, so everything possible is done before that.
 */
export async function lock({ config, log, teardown, replace, predecessor, inherited }: Startup): Promise<Locked> {
  const { stateDir, underlayAddresses, vxlanPort } = config;
  const { fdbSlots, spinUs, workers, wholeFrames, kernel, secondPort, outageS, crypto, auditIntervalS } = config.datapath;
  makeStateDir(stateDir);
  if (predecessor !== null) requireWritable(stateDir);
  mkdirSync(dirname(resolve(config.socket)), { recursive: true, mode: SOCKET_FOLDER_MODE });
  const flows = flowsPath(resolve(config.socket));
  const datapath = new WeftDatapath();
  const options = {
    underlayAddresses,
    vxlanPort,
    fdbSlots,
    spinUs,
    workers,
    wholeFrames,
    kernel,
    secondPort,
    outageS: outageS ?? OUTAGE_S_IN_CLUSTER,
    keepsPrograms: true,
    crypto,
    auditIntervalS,
    // The key service decides whether anything is relayed at all, because the role may change.
    relayMbit: config.relay.mbit ?? RELAY_MBIT_MANAGER,
    delayedMib: config.faults.mib,
    stateDir,
    flowsPath: flows,
    log: logTo(log),
  };
  teardown.push("prepared datapath", () => datapath.stop({ keepInterfaces: true }));
  if (!replace) {
    const fd = lockStateDir(stateDir, log);
    teardown.push("lock", () => closeSync(fd));
    datapath.prepare(options).catch(() => {}); // `start` reports the failure
    return { datapath, options, ahead: null };
  }
  await Promise.all([datapath.prepare(options), lateModules()]);
  let ahead: StoreAhead | null = null;
  let isReplacing = false;
  const fd = await takeStateDir(stateDir, log, predecessor, async (pid) => {
    await requireReplaceable(config.socket);
    isReplacing = true;
    ahead = await readAhead(join(stateDir, STORE_FILE));
    for (const { key, value } of ahead?.survey.entries ?? []) parseEntryAhead(key, value);
    await datapath.adopt(pid);
  });
  teardown.push("lock", () => closeSync(fd));
  // A daemon that serves there has a different state directory, and stays.
  if (!isReplacing && inherited.api === null) await checkSocketPath(config.socket);
  return { datapath, options, ahead };
}

/** A start on a read-only disk leaves out what needs new files, such as the front door. So it is repeated once the disk is writable. */
export function restartWhenWritable({ config: { stateDir }, isService, log, teardown }: Startup): void {
  const check = async (): Promise<void> => {
    if (isLockSigned(stateDir)) return;
    signLock(stateDir);
    log.info(`the state directory is writable again${isService ? ": restarting" : ""}`);
    if (isService) await systemctl("try-restart", "--no-block", "weft.service");
  };
  if (isLockSigned(stateDir)) return;
  const checks = job("read-only-start", check, { everyMs: WRITABLE_MS, failed: ignore });
  teardown.push("wait for a writable disk", () => checks.end());
}

export async function openStore(startup: Startup, ahead: StoreAhead | null): Promise<Store> {
  const removed = await removeOrphanedGateways(startup.config.stateDir, native());
  if (removed.length > 0) startup.log.warn({ interfaces: removed }, "the store is gone: removed the interfaces of its networks");
  // The main thread would only wait for the store's thread. Loading the API's modules takes about as long.
  const [store] = await Promise.all([openStoreFile(startup, ahead), lateModules()]);
  return store;
}

/** Opens the store in the state directory, whose lock the caller has. */
export async function openStoreFile({ config, teardown }: Common, ahead: StoreAhead | null): Promise<Store> {
  const path = join(config.stateDir, STORE_FILE);
  const store = await openLmdbStore(path, { ahead });
  teardown.push("store", async () => {
    await store.close();
    markClosed(path);
  });
  const refills = job("disk-reserve", () => refillReserve(config.stateDir), { everyMs: REFILL_MS });
  teardown.push("reserve on the disk", () => refills.end());
  return store;
}
