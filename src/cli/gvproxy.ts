// weft gvproxy: passes gvproxy's flags on. src/config/gvproxy.ts checks them.
import type { Command } from "commander";
import type { GvproxyFlags } from "../config/gvproxy.ts";
import { addCommand, collect, integer } from "./command.ts";
import type { CliRun } from "./session.ts";

/** The gvproxy version with these flags and this API. */
const GVPROXY_VERSION = "v0.8.9";
const MTU_MAX_BYTES = 65_520;

interface Flags extends GvproxyFlags {
  readonly version?: boolean;
}

export function register(program: Command, host: CliRun): void {
  const command = addCommand<Flags>(program, host, {
    usage: "gvproxy",
    summary: "Give a virtual machine a network without root, as a replacement for gvproxy with the same flags and API",
    examples: [
      "weft gvproxy -listen-qemu unix:///tmp/qemu.sock -listen unix:///tmp/api.sock",
      "weft gvproxy -listen-vfkit unixgram:///tmp/krun.sock -ssh-port 2223",
      "sudo ln -s $(command -v weft) /usr/local/libexec/podman/gvproxy      # podman machine starts it from then on",
    ],
    isLocal: true,
    remote: "ignored",
    async run(session, _, { version, ...flags }) {
      if (version) return session.print(`gvproxy version ${GVPROXY_VERSION}, by Weft\n`);
      session.host.exitCode = await host.runGvproxy(flags, session.options.socket);
    },
  });
  const add = (flags: string, text: string): Command => command.option(flags, text);
  const addList = (flags: string, text: string): Command => command.option(flags, `${text}; repeatable`, collect);
  add("--listen-qemu <url>", "unix:///PATH where QEMU connects (-netdev stream)");
  add("--listen-vfkit <url>", "unixgram:///PATH where vfkit and libkrun's programs send datagrams");
  add("--listen-stdio <word>", "read a machine's frames from standard input; any value works");
  addList("--listen <url>", "serve the API, and more machines through /connect, at unix:///PATH or tcp://ADDRESS:PORT");
  add("--services <url>", "serve the API without /connect");
  command.option("--mtu <bytes>", "MTU of the machines (default: 1500)", integer("-mtu", 0, MTU_MAX_BYTES));
  command.option("--ssh-port <port>", "port on 127.0.0.1 to forward to the machine's port 22 (default: 2222; -1: none)", Number);
  addList("--forward-sock <path>", "local socket to forward to one in the machine, over ssh");
  addList("--forward-dest <path>", "path of the socket in the machine");
  addList("--forward-user <user>", "user for ssh");
  addList("--forward-identity <file>", "private key for ssh");
  add("--subnet <subnet>", "subnet of the machines (default: 192.168.127.0/24)");
  add("--gatewayIP <address>", "address of the gateway (default: the first one in the subnet)");
  add("--deviceIP <address>", "address of the machine (default: the second one)");
  add("--hostIP <address>", "address at which the machine reaches the host's 127.0.0.1 (default: the last one)");
  add("--notification <url>", "unix:///PATH to notify as soon as machines can connect");
  add("--pid-file <file>", "write the process id to this file");
  add("--log-file <file>", "write the log to this file");
  add("--debug", "log debug messages");
  add("--ec2-metadata-access", "let machines reach link-local addresses outside the host");
  add("--version", "show the version");
  for (const flags of ["--listen-bess <url>", "--listen-vpnkit <url>", "--pcap <file>", "--config <file>"]) {
    add(flags, "not supported; the error says what to use instead");
  }
}
