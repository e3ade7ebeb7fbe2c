// `weft gvproxy`: a daemon with other settings, and with the additions in src/gvproxy. bin/gvproxy creates its namespaces. Outside them,
// weft-shim (native/src/programs/shim/outside.rs) answers on the socket in WEFT_OUTSIDE. Everything that the daemon writes is in that
// socket's folder.
import { existsSync, unlinkSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { cannotWriteState, unavailable } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { ConfigError, type DaemonFlags } from "../config/defaults.ts";
import { type GvproxyFlags, type GvproxySettings, gvproxySettings } from "../config/gvproxy.ts";
import { serveGvproxy } from "../gvproxy/gvproxy.ts";
import { requireFree } from "../gvproxy/listener.ts";
import { native } from "../ports/native.ts";
import type { Addition } from "./bring-up.ts";
import { Pasta } from "./outside.ts";

/**
 * This namespace has its own addresses, whatever the host has (RFC 7335). pasta treats a gateway's address as the host's loopback, so the
 * gateway isn't the host's.
 */
const OWN = { address: "192.0.0.2", length: 29, hostLoopback: "192.0.0.1" } as const;
const OWN_IPV6 = { address: "fd57:4546:5400:1::2", gateway: "fe80::1" } as const;
/** A large MTU makes pasta several times faster, and costs the external network nothing. */
const PASTA = [
  ...["--config-net", "--mtu", "65520", "--address", OWN.address, "--netmask", OWN.length, "--gateway", OWN.hostLoopback],
  ...["--address", OWN_IPV6.address, "--gateway", OWN_IPV6.gateway],
  ...["--tcp-ports", "none", "--udp-ports", "none", "--tcp-ns", "none", "--udp-ns", "none"],
].join(" ");

/** Returns how to start the daemon, and what else it does. Throws ConfigError for a wrong command line. */
export async function gvproxyDaemon(flags: GvproxyFlags, socket: string | undefined): Promise<{ flags: DaemonFlags; addition: Addition }> {
  const settings = gvproxySettings(flags);
  const outside = process.env.WEFT_OUTSIDE;
  if (outside === undefined) throw unavailable("`weft gvproxy` needs its own namespaces, which bin/weft creates: start it with that");
  for (const path of [settings.qemuSocket, settings.vfkitSocket]) if (path !== null) await requireFree(path);
  for (const { identity } of settings.unixForwards) {
    if (!existsSync(identity)) throw new ConfigError(`-forward-identity ${identity}: there is no such file`, true);
  }
  const folder = dirname(outside);
  const daemon = {
    ...{
      stateDir: join(folder, "state"),
      socket: socket ?? join(folder, "weft.sock"),
      nodeName: `gvproxy-${hostname()}`.slice(0, 63),
    },
    // Virtual machines belong to the first worker, so others would have no work.
    ...{ "datapath.workers": 1, "bridge.enabled": false, logLevel: settings.debug ? "debug" : "info" },
  };
  // The daemon's tunnels to other hosts use the address that pasta provides.
  const pasta = await Pasta.start(outside, [PASTA]);
  const addition: Addition = async (parts, { log, teardown }) => {
    if (settings.pidFile !== null) teardown.push("pid file", writePid(settings.pidFile));
    const kept = pasta.keep("machines", log);
    teardown.push("watch over pasta", () => kept.end());
    const served = await serve(parts, settings, { folder, log });
    teardown.push("gvproxy's functions", () => served.close());
  };
  return { flags: { settings: daemon }, addition };
}

interface Serving {
  readonly folder: string;
  readonly log: Logger;
}

async function serve({ controller, names, datapath }: Parameters<Addition>[0], settings: GvproxySettings, { folder, log }: Serving) {
  const { routes } = await native().routing(null);
  const host = { controller, names, native: native(), folder, log, traffic: async () => (await datapath.stats()).ports };
  const surroundings = { hostLoopback: OWN.hostLoopback, hasIpv6: routes.some(({ destination }) => destination === "::/0") };
  // The streams may be closed if they weren't requested.
  const streams = () => ({ input: process.stdin, output: process.stdout, ended: () => void process.kill(process.pid, "SIGTERM") });
  return await serveGvproxy(host, settings, surroundings, settings.stdio ? streams() : null);
}

/** Returns a function that removes it. */
function writePid(path: string): () => void {
  try {
    writeFileSync(path, String(process.pid));
  } catch (error) {
    throw cannotWriteState(path, error);
  }
  return () => {
    if (existsSync(path)) unlinkSync(path);
  };
}
