// A CPU without SSE4.1, such as QEMU's kvm64. V8 has a switch with which it behaves as it does there.
export const WITHOUT_SSE4 = "--no-enable-sse4-1";

/** What Weft says then. */
export const OLD_CPU = /this CPU lacks SSE4\.1(, so .* no traffic)?\W+set the VM's CPU type to `host` or `x86-64-v2-AES`/;

/** A shell command that creates the program `path`, which runs `node` with that switch. */
export const wrapNode = (node: string, path: string): string =>
  `printf '#!/bin/sh\\nexec ${node} ${WITHOUT_SSE4} "$@"\\n' >${path}; chmod +x ${path}`;
