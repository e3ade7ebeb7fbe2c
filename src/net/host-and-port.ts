// A name or an address with an optional port, as users write it.
import { canonicalAddress, tryParseAddress } from "./address.ts";

/** Reads "192.0.2.1", "192.0.2.1:7946", "[2001:db8::1]:7946", "2001:db8::1" or "a.example". Null: it is none of these. */
export function tryHostAndPort(text: string, standard: number): { readonly host: string; readonly port: number } | null {
  const [, bracketed, plain, port] = /^(?:\[([0-9a-f:.]+)\]|([^:[\]\s]+))(?::(\d{1,5}))?$/i.exec(text) ?? [];
  const host = bracketed ?? plain ?? (tryParseAddress(text) === null ? undefined : canonicalAddress(text));
  const number = port === undefined ? standard : Number(port);
  return host === undefined || number < 1 || number > 65535 ? null : { host, port: number };
}
