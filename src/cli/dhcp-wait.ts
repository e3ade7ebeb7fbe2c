// Tells the user why a command takes long: a new endpoint waits up to a minute for a DHCP server, and the daemon only answers after that.
import { systemTimers } from "../base/clock.ts";
import type { CliSession } from "./session.ts";

/** Most servers have answered by then. */
const QUIET_MS = 4000;

interface Attachment {
  readonly network?: string;
  readonly ipv4?: string;
}

/** Resolves like `call`, which creates these endpoints. */
export async function withDhcpNotice<T>(session: CliSession, attachments: readonly Attachment[] | undefined, call: Promise<T>): Promise<T> {
  let isOver = false;
  const tell = async ({ network: reference = "", ipv4 }: Attachment): Promise<void> => {
    const { network } = await session.client.call("network", "Inspect", { network: reference });
    const isByDhcp = ipv4 ? ipv4.toLowerCase() === "dhcp" : /^(1|t|true)$/i.test(network!.options["weft.dhcp"] ?? "");
    if (isByDhcp && !isOver) session.report(`waiting for a DHCP server on network ${network!.name}, for up to about a minute`);
  };
  const cancel = systemTimers.after(QUIET_MS, () => {
    // The call itself reports what is wrong with a network.
    for (const one of attachments ?? []) tell(one).catch(() => {});
  });
  try {
    return await call;
  } finally {
    isOver = true;
    cancel();
  }
}
