# shellcheck shell=bash
# Runs the steps of .ci/run, alone or in parallel lanes, and reports their times and failures at exit.

scratch=$(mktemp -d)
touch "$scratch/timings" "$scratch/failures"

finish() {
    local status=$? file
    for file in "$scratch"/lane-*.group "$scratch"/step-*.group; do kill_group "$file"; done

    # Failures come last, where a shortened log still has them.
    for file in "$scratch"/*.log; do
        [ -e "$file" ] || continue
        printf '\n== the end of %s\n' "$(basename "$file" .log)"
        tail -n 60 "$file" | cut -c 1-600
    done
    [ ! -s "$scratch/timings" ] || printf '\n== seconds per step\n%s\n%5d  total\n' "$(cat "$scratch/timings")" "$SECONDS"
    if [ -s "$scratch/failures" ]; then
        printf '\n== failures\n'
        grep -hs -A 2 "^thread '.* panicked at" "$scratch"/*.log | cut -c 1-600 | tail -n 24 || true
        grep -hs '^test .* FAILED$' "$scratch"/*.log || true
        cat "$scratch/failures"
        status=1
    fi

    rm -rf "$scratch"
    [ "$status" != 0 ] || echo "all good"
    exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM

# Scripts get three seconds to stop their servers.
kill_group() {
    local group
    group=$(cat "$1" 2>/dev/null) || return 0
    for _ in 1 2 3; do
        kill -- "-$group" 2>/dev/null || break
        sleep 1
    done
    kill -KILL -- "-$group" 2>/dev/null || true
    rm -f "$1"
}

# spawn ID COMMAND: starts the command in a process group of its own.
spawn() {
    set -m
    (
        set +m
        ended=$scratch/$1.ended
        trap 'touch "$ended"' EXIT
        "${@:2}"
        touch "$scratch/$1.passed"
    ) </dev/null &
    echo "$!" >"$scratch/$1.group"
    disown
    set +m
}

# Waits for a spawned command, and kills the processes that it left. The result comes from a file, because `wait` forgets the status of a
# process once a later command is assigned the same ID.
reap() {
    local group
    group=$(cat "$scratch/$1.group")
    while [ ! -e "$scratch/$1.ended" ] && kill -0 "$group" 2>/dev/null; do sleep 0.5; done
    kill_group "$scratch/$1.group"
    [ -e "$scratch/$1.passed" ] || echo "${1/-/ } failed" >>"$scratch/failures"
}

passed() {
    [ -e "$scratch/step-$1.passed" ] && ! grep -q "^step $1:" "$scratch/failures"
}

# step NAME [ARGUMENTS]: runs the function step_NAME up to its first error, which is recorded and not returned. In a lane, the output is
# printed when the step ends. Do not call it in a condition, where bash ignores errors.
step() {
    local current_step=$1 began=$SECONDS log=$scratch/$1.log
    printf '\n== %s (%s)\n' "$*" "$(date -u +%H:%M:%S)"
    if [ -z "${in_lane-}" ]; then
        spawn "step-$1" "step_${1//-/_}" "${@:2}"
        reap "step-$1"
    else
        printf '\n== output of %s\n' "$1" >"$log"
        spawn "step-$1" "step_${1//-/_}" "${@:2}" >>"$log" 2>&1
        reap "step-$1"
        flock "$scratch" cat "$log"
        if passed "$1"; then rm "$log"; fi
    fi
    printf '%5d  %s\n' "$((SECONDS - began))" "$1" >>"$scratch/timings"
}

steps() {
    local name
    for name; do step "$name"; done
}

# Runs a program whose failure fails the step without ending it.
try() {
    echo "-- $*"
    "$@" || echo "step $current_step: $* failed" >>"$scratch/failures"
}

# start_lane NAME COMMAND
start_lane() {
    local in_lane=1
    spawn "lane-$1" "${@:2}"
}

wait_lanes() {
    local name
    for name; do reap "lane-$name"; done
}

at_low_priority() {
    local process=$BASHPID
    renice -n 19 -p "$process" >/dev/null
    "$@"
}
