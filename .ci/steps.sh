# shellcheck shell=bash
# How `.ci/run` and `.ci/full` run their steps: which of them belong to a share, and what has failed.

logs=.ci/step
share=1/1
checks_dealt=0
tests_begun=0
checks_begun=()
failed_steps=()

# Sets `share`, or ends the script. With more than 32 shares, one might get no tests, which pytest counts as a failure.
read_arguments() { # [--share K/N]
    local pattern='^--share[ =]([1-9][0-9]?)/([1-9][0-9]?)$'
    if [[ $* =~ $pattern ]] && ((BASH_REMATCH[1] <= BASH_REMATCH[2] && BASH_REMATCH[2] <= 32)); then
        share=${BASH_REMATCH[1]}/${BASH_REMATCH[2]}
    elif [ "$#" -gt 0 ]; then
        echo ".ci/run does not understand '$*'. Give no argument, or --share K/N with 1 <= K <= N <= 32, such as --share 2/4." >&2
        exit 2
    fi
}

# Runs a command whose pytest takes only the tests of this share (tests/shares.py).
share_of_tests() { # TITLE COMMAND…
    local title=$1
    shift
    printf '\n== %s\n' "$title"
    tests_begun=$((tests_begun + 1))
    SHARE_OF_TESTS=$share "$@" | tee "$logs-tests-$tests_begun.log" || failed_steps+=("$title")
    print_times "until here"
}

# Starts a check in the background, if it belongs to this share. The shares get the checks in turn.
# So the number of calls must not depend on the machine.
beside() { # COMMAND…
    if ((checks_dealt % ${share#*/} + 1 == ${share%/*})); then
        "$@" > "$logs-check-${#checks_begun[@]}.log" 2>&1 &
        checks_begun+=("$! $*")
    fi
    checks_dealt=$((checks_dealt + 1))
}

# Waits for the checks in the background, and prints their output.
wait_for_checks() {
    local number process command verdict
    for ((number = 0; number < ${#checks_begun[@]}; number++)); do
        read -r process command <<< "${checks_begun[$number]}"
        verdict=ok
        wait "$process" || { verdict=FAILED; failed_steps+=("$command"); }
        printf '\n== %s: %s\n' "$command" "$verdict"
        cat "$logs-check-$number.log"
    done
}

# The CPU time is that of all processes that have ended, except those for which no parent has waited.
print_times() { # WORDS
    local cpu_s
    times > "$logs-times.log" # In a pipe, `times` would measure a new shell.
    cpu_s=$(awk -F '[ms ]+' '{ sum += 60 * ($1 + $3) + $2 + $4 } END { printf "%d", sum }' "$logs-times.log")
    printf '\n%d s %s, and %d s of CPU time\n' "$SECONDS" "$1" "$cpu_s"
}

# Lists all failed tests and steps, and fails if there are any. Readers often see only the end of a log, so many tests share 15 lines.
print_summary() {
    print_times "in all"
    if [ "${#failed_steps[@]}" = 0 ]; then
        echo "All steps of share $share have passed."
        return
    fi
    sed -E -n '/^(FAILED|ERROR) tests\//{s/ - .*//;p;}' "$logs"-*.log | sort -u | awk '
        { tests[NR] = $0 }
        END { for (i = 1; i <= NR; i++) printf "%s%s", tests[i], (i % int((NR + 14) / 15) && i < NR ? "; " : "\n") }'
    printf 'failed step: %s\n' "${failed_steps[@]}"
    return 1
}
