// Which operating system this process runs on. The portable daemon never asks this: it calls the other files of this folder.

export const IS_LINUX: boolean = process.platform === "linux";
export const IS_MACOS: boolean = process.platform === "darwin";
export const IS_WINDOWS: boolean = process.platform === "win32";

/** The name that goes with `os.release()`. */
export const KERNEL_NAME: string = IS_MACOS ? "Darwin" : IS_WINDOWS ? "Windows" : "Linux";
