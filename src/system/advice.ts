// The parts of advice that depend on the user's system.
import { shellWord } from "../base/shell-word.ts";
import { IS_WINDOWS } from "./name.ts";

/** Quotes a path for this system's shells. cmd.exe only knows double quotes, and no path on Windows contains one. */
export const quotedPath = (path: string): string => (IS_WINDOWS ? `"${path}"` : shellWord(path));

/** What scripts/add-tcp-module.mjs needs. */
export const TCP_COMPILER: string = IS_WINDOWS ? "rustup, and Visual Studio's Build Tools for C++" : "rustup or micromamba";

export const PORTABLE_FOLDER_NAME: string = IS_WINDOWS ? "%LOCALAPPDATA%\\weft-portable" : "~/.local/share/weft-portable";

/** Returns a command that asks a DNS server. */
export const dnsTestCommand = (server: string): string => (IS_WINDOWS ? `nslookup -type=ns . ${server}` : `dig @${server} . NS`);
