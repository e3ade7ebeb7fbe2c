// weft completion: prints the script that completes command lines in a shell. The script asks `weft __complete` (candidates.ts) for each
// line, so it needs no change when commands change.
//
// `weft __complete -- WORDS...` gets the words after `weft` up to the cursor; the last may be empty. It prints one candidate per line,
// followed by a tab and a description. Exit code 1 asks the shell to complete the name of a file, 2 that of a program.
import type { Command } from "commander";
import { addCommand } from "../command.ts";
import { UsageError } from "../errors.ts";
import type { CliRun } from "../session.ts";

// Bash also splits words at ":" and "=". The loop joins parts that aren't separated by a space, and removes everything before the last
// split from the candidates. Keys of filters end with "=", and their value follows without a space. Fish handles that by itself.
const BASH = `# bash completion for weft
_weft() {
  local line=\${COMP_LINE:0:COMP_POINT} words=() word output
  for word in "\${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
    if [[ $line == [[:blank:]]* || \${#words[@]} == 0 ]]; then
      line=\${line#"\${line%%[![:blank:]]*}"}
      words+=("")
    fi
    [[ $line == "$word"* ]] || word=$line
    words[-1]+=$word
    line=\${line#"$word"}
  done
  COMPREPLY=()
  output=$(weft __complete -- "\${words[@]:1}" 2>/dev/null)
  case $? in
    0) ;;
    2) output=$(compgen -c -- "\${words[-1]}") ;;
    *) compopt -o default ;;
  esac
  if [[ -n $output ]]; then
    mapfile -t COMPREPLY <<<"$output"
    word=\${words[-1]%"\${words[-1]##*["$COMP_WORDBREAKS"]}"}
    COMPREPLY=("\${COMPREPLY[@]%%$'\\t'*}")
    COMPREPLY=("\${COMPREPLY[@]#"$word"}")
    [[ \${COMPREPLY[0]} != *= ]] || compopt -o nospace
  fi
}
complete -F _weft weft
`;

// Zsh doesn't expand aliases here, but has expanded the one on the line.
const ZSH = `#compdef weft
# zsh completion for weft
_weft() {
  local output
  local -a lines end
  output=$(\${~words[1]} __complete -- "\${(@)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)
  case $? in
    0)
      [[ -n $output ]] || return
      lines=("\${(@f)output}")
      lines=("\${(@)lines//:/\\\\:}")
      lines=("\${(@)lines/$'\\t'/:}")
      [[ $lines[1] != *= ]] || end=(-S '')
      _describe weft lines $end ;;
    2) _command_names -e ;;
    *) compset -P '--*='; _files ;;
  esac
}
if [[ $funcstack[1] == _weft ]]; then _weft; else compdef _weft weft; fi
`;

const FISH = `# fish completion for weft
function __weft_complete
  set -l words (commandline -opc)
  set -l current (commandline -ct)
  set -e words[1]
  weft __complete -- $words "$current" 2>/dev/null
  switch $status
    case 0
    case 2
      complete -C "$current"
    case '*'
      __fish_complete_path "$current"
  end
end
complete -c weft -f -a '(__weft_complete)'
`;

const SCRIPTS: Readonly<Record<string, string>> = { bash: BASH, zsh: ZSH, fish: FISH };

export function register(program: Command, host: CliRun): void {
  addCommand(program, host, {
    usage: "completion <shell>",
    summary: "Print a script that completes commands, options and names in bash, zsh or fish",
    examples: [
      "weft completion fish > ~/.config/fish/completions/weft.fish",
      "weft completion bash > /etc/bash_completion.d/weft   # for all users; needs the package bash-completion",
      "source <(weft completion bash)                       # in ~/.bashrc; for zsh, after compinit in ~/.zshrc",
    ],
    isLocal: true,
    remote: "ignored",
    async run(session, [shell]) {
      if (!Object.hasOwn(SCRIPTS, shell!)) throw new UsageError(`unknown shell "${shell}": use bash, zsh or fish`);
      session.print(SCRIPTS[shell!]!);
    },
  });
}
