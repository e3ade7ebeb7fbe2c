// Answers the questions that converting only asks in a terminal.
import { shellWord } from "../../../src/base/shell-word.ts";

/** Runs its first argument in a terminal, and gives the next of the others as the answer to each question. */
const IN_TERMINAL = `import os, pty, re, sys
answers = sys.argv[2:]
pid, terminal = pty.fork()
if pid == 0: os.execvp("sh", ["sh", "-c", "stty cols 500; " + sys.argv[1]])
while True:
    try: text = os.read(terminal, 4096)
    except OSError: break
    os.write(1, text.replace(b"\\r", b""))
    if re.search(rb"\\[\\w+/\\w+\\] $", text) and answers: os.write(terminal, answers.pop(0).encode() + b"\\n")
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))`;

export const inTerminal = (line: string, ...answers: string[]): string =>
  ["python3", "-c", IN_TERMINAL, line, ...answers].map(shellWord).join(" ");
