#!/bin/sh
# Runs a program that can reach GitHub and nothing else, and lists afterwards what else it tried to reach:
#
#   examples/agent.sh git clone https://github.com/git/git /tmp/git
#
# AGENT_EGRESS replaces the list of what it may reach, and AGENT_USER the user `nobody`. docs/policies.md says what this protects against.
# The program gets hardly any of your variables. AGENT_ENV names those that it needs, separated by spaces: AGENT_ENV=GITHUB_TOKEN.
set -euf
passed=
for name in ${AGENT_ENV:-}; do passed="$passed -e $name"; done
exec weft run --rm $passed --egress "${AGENT_EGRESS:-github.com,*.github.com}" --user "${AGENT_USER:-nobody}" -- "$@"
