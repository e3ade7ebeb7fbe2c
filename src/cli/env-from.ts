// The option that names files with variables. Docker calls it --env-file, but so does Node, which looks for that name even among a script's
// arguments, and obeys the file's NODE_OPTIONS. A sandbox's file could then run code outside of the sandbox.
//
// bin/weft keeps Node away from the arguments, so Docker's name works there too. bin/weft.cjs can't, and refuses it.
import { type Command, Option } from "commander";
import { collect } from "./command.ts";

export interface EnvFromFlags {
  readonly envFrom?: readonly string[];
  readonly envFile?: readonly string[];
}

export const envFromOption = (command: Command, description: string): Command =>
  command.option("--env-from <file>", description, collect).addOption(new Option("--env-file <file>").argParser(collect).hideHelp());

export const envFilesOf = ({ envFile = [], envFrom = [] }: EnvFromFlags): string[] => [...envFile, ...envFrom];
