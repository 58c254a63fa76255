# shellcheck shell=bash
# The stages from which `.ci/run` and `.ci/full` are made.
# Each stage of tests appends those that pass to a file in the folder `$passed`, and leaves out those that the file already names.
source .ci/common.sh
source .ci/steps.sh

newest=$(supported_pythons | tail -n 1)
oldest=$(cat .python-version)
clients=.ci/venv-clients
snakebite=.ci/venv-snakebite
mrjob=.ci/venv-mrjob
in_memory=
passed=$PWD/.ci/passed-gate

# Call this first. It makes the script end with a list of what has failed, however it ends.
begin() {
    export LEFT_OUT=$PWD/.ci/left-out.log
    unset CI # the README's command runs as it does for a user
    : > "$LEFT_OUT"
    rm -f "$logs"-*.log
    trap finish EXIT
    trap 'exit 1' HUP INT TERM # Otherwise `finish` would see the status of the last command.
    install_programs &
    installing_programs=$!
}

# shellcheck disable=SC2329  # The trap calls it.
finish() {
    [ "$?" = 0 ] || failed_steps+=("the script itself, which has stopped early")
    # shellcheck disable=SC2046  # Each job is one argument.
    kill $(jobs -p) 2> /dev/null || true # kill fails if no job is left
    [ -z "$in_memory" ] || rm -rf "$in_memory" || true
    print_summary || exit 1
}

is_root_on_linux() {
    [ "$(id -u)" = 0 ] && [ "$(uname)" = Linux ]
}

# Some checks need programs that pip does not have, such as a real browser and a client of HDFS.
install_programs() {
    local packages=()
    command -v chromium-headless-shell > /dev/null || packages+=(chromium-headless-shell fonts-dejavu-core)
    command -v npx > /dev/null || packages+=(npm) # runs the formatter of the page's scripts
    command -v cc > /dev/null || packages+=(gcc libc6-dev) # builds the injector of disk faults
    command -v curl > /dev/null || packages+=(curl)
    command -v hdfs > /dev/null || packages+=(hdfs-cli)
    command -v mkfs.ext4 > /dev/null || packages+=(e2fsprogs)
    command -v openssl > /dev/null || packages+=(openssl)
    command -v ip > /dev/null || packages+=(iproute2)
    command -v nft > /dev/null || packages+=(nftables)
    if [ "${#packages[@]}" -gt 0 ] && command -v apt-get > /dev/null && is_root_on_linux; then
        apt-get update -qq && apt-get install -y -qq --no-install-recommends "${packages[@]}" > /dev/null
    fi
}

# Creates the README's environment, and one that also has the clients, Jupyter, Sphinx and uvloop.
# All environments get the same build of Python, because each build discards the compiled rules that another has cached.
create_environments() {
    local folder=$PWD/$clients-python path environment
    echo "== the environments"
    if ! provide_python "$newest" "$folder"; then
        echo ".ci/run needs Python $newest. Install it as python$newest, or install micromamba." >&2
        exit 1
    fi
    path=$folder/bin:$PATH
    PATH=$path python3 -m venv --clear "$clients"
    for environment in "$snakebite" "$mrjob"; do
        PATH=$path python3 -m venv --clear --without-pip "$environment"
    done
    [ ! -d .venv ] || path=$PWD/.venv/bin:$PATH # A developer's environment keeps its Python.
    PATH=$path readme_set_up
    uv --version # This installs uv, before several checks call it at once.
    install_locked "$clients" --editable '.[test,clients,docs,fast,notebook]'
    uv pip install --quiet --python "$snakebite/bin/python" "${snakebite_requirements[@]}"
    uv pip install --quiet --python "$mrjob/bin/python" "${mrjob_requirements[@]}"
    requirements_checksum > "$clients/requirements.cksum"
    printf 'set up after %d s\n' "$SECONDS"
}

requirements_checksum() {
    cat pyproject.toml "$lock" .ci/common.sh | cksum
}

are_environments_current() {
    [ -x .venv/bin/python ] && [ "$(requirements_checksum)" = "$(cat "$clients/requirements.cksum" 2> /dev/null)" ]
}

# Starts the linter, the type checker and the formatters in the background.
check_the_code() {
    beside nice .venv/bin/ruff check .
    beside nice "$clients/bin/mypy"
    wait "$installing_programs" || failed_steps+=("installing programs") # tests look for the programs when they begin
    if is_root_on_linux || command -v npx > /dev/null; then
        beside nice .ci/format --check
    else
        beside nice .venv/bin/ruff format --check .
        leave_out "Node.js is not installed" "the format of the JavaScript files"
    fi
}

# Tries bloompy as a user has it: as an installed package, and with the README's command, whose temporary files are on the disk.
try_as_a_user() {
    beside .ci/installed # Its servers must not wait for the processor, so it runs without `nice`.
    BLOOMPY_PASSED=$passed/readme share_of_tests "$(readme_command)" readme_tests
    beside with_256_open_files .venv/bin/python -m pytest -q -m slow 'tests/docs/test_pages.py::test_what_a_page_says_is_printed[README.md]'
}

# A shell on macOS starts with this limit.
# shellcheck disable=SC2329  # `beside` calls it.
with_256_open_files() { # COMMAND…
    (ulimit -Sn 256 && "$@")
}

# Runs the tests that the README's command has not passed, in the environment with the clients.
run_other_tests() { # PYTEST-ARGUMENT…
    local skips=--list-skips=$LEFT_OUT
    ! is_root_on_linux || skips=--no-skips
    # Flows go by columns only where pyarrow is installed, so all their tests run again.
    grep --no-messages --invert-match '^tests/flows/' "$passed/readme" > .ci/done.log || true
    # So do all tests, if a developer's environment has an older Python.
    [[ $(version_of .venv/bin/python) == "$newest".* ]] || : > .ci/done.log
    keep_temporary_files_in_memory
    BLOOMPY_PASSED=$passed/others share_of_tests "the slow tests, and those that need clients" \
        env PATH="$PATH:$PWD/$snakebite/bin:$PWD/$mrjob/bin" \
        "$clients/bin/python" -m pytest -n auto -m 'not foreign' --except=.ci/done.log "$skips" "$@"
}

# Tests call fsync thousands of times. In memory, they need not wait for the disk.
keep_temporary_files_in_memory() {
    local free_kb
    free_kb=$(df -Pk /dev/shm 2> /dev/null | awk 'NR == 2 { print $4 }') || free_kb=0
    if [ -w /dev/shm ] && [ "${free_kb:-0}" -gt 4000000 ]; then
        in_memory=$(mktemp -d /dev/shm/bloompy.XXXXXX)
        chmod 755 "$in_memory" # some tests look at it as another user
        export TMPDIR=$in_memory
    fi
}

# Runs the quick tests with the Python of `.python-version`, and then the tests of Ray, which has no build for the newest.
run_with_oldest_python() { # [FOLDER…]
    BLOOMPY_PASSED=$passed/oldest share_of_tests "Python $oldest" .ci/pythons "$oldest" -- "$@"
    share_of_tests "Ray" ray_tests
}

# Ray joins the environment that `.ci/pythons` has left. A share may have none of these tests, for which pytest exits with 5.
# shellcheck disable=SC2329  # `share_of_tests` calls it.
ray_tests() {
    local checkout=.ci/venv-$oldest/checkout
    if [ ! -d "$checkout" ]; then
        leave_out "Neither Python $oldest nor micromamba is installed" "the tests of Ray"
        return
    fi
    install_locked "$checkout/.venv" --editable "./${checkout}[ray]" || return
    (cd "$checkout" && .venv/bin/python -m pytest -m foreign -k 'not [dask] and not test_dask' --no-skips tests/mr/hosted) || [ "$?" = 5 ]
}

# Call this last. It waits for the checks in the background, and lists what this machine could not run.
end() {
    wait_for_checks
    if [ -s "$LEFT_OUT" ]; then
        printf '\n== left out on this machine (as root on Debian, with micromamba, the script installs the programs and leaves nothing out)\n'
        cat "$LEFT_OUT"
    fi
}
