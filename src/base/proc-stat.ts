// The fields of /proc/PID/stat.

/** Returns the field with that number in proc_pid_stat(5), from 3 on. Field 2 is the command in parentheses, and may contain anything. */
export function statField(stat: string, number: number): string | undefined {
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ")[number - 3];
}
