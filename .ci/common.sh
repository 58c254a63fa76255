# shellcheck shell=bash
# What the scripts in this folder share. They read this file in the root of the repository.
# All but `.ci/foreign` keep to what macOS has: bash 3.2, and the options of BSD's tools.

lock=requirements-dev.lock

# Tests start hundreds of processes. If the environment forbids bytecode files, each process compiles every module again.
unset PYTHONDONTWRITEBYTECODE

# Most of what an environment has is never imported, so pip need not compile it. The value "no" turns compiling off.
export PIP_NO_COMPILE=no

# Runs a command whose pip takes the locked versions.
# The lock is named by a URL, because pip builds packages in other folders, and splits this variable at spaces.
with_locked_pip() { # COMMAND…
    PIP_CONSTRAINT="file://${PWD// /%20}/$lock" "$@"
}

# Runs the locked version of uv, which fills an environment with a fraction of pip's CPU time.
# The first call installs uv with the pip of the README's environment.
uv() { # ARGUMENT…
    local requirement folder
    requirement=$(grep '^uv==' "$lock")
    folder=.ci/venv-uv-${requirement#*==}
    if [ ! -x "$folder/bin/uv" ]; then
        .venv/bin/pip install --quiet --disable-pip-version-check --upgrade --target "$folder" "$requirement"
    fi
    UV_HTTP_TIMEOUT=${UV_HTTP_TIMEOUT:-180} "$folder/bin/uv" "$@"
}

install_locked() { # ENVIRONMENT UV-ARGUMENT…
    local environment=$1
    shift
    uv pip install --quiet --python "$environment/bin/python" --constraints "$lock" --build-constraints "$lock" "$@"
}

# snakebite, a client of HDFS, needs an older protobuf than the lock has. So it gets an environment of its own, with these versions.
# shellcheck disable=SC2034  # The scripts use it.
snakebite_requirements=(snakebite-py3==3.0.6 protobuf==3.20.3)
# So does mrjob, which imports modules that have left the standard library.
# shellcheck disable=SC2034  # The scripts use it.
mrjob_requirements=(mrjob==0.7.4 pyyaml==6.0.5 setuptools==84.2.1 six==1.17.0 standard-pipes==3.13.0 warcio==1.8.2)

# Prints the README's command for the tests. Its last part runs pytest, and the parts before it make the environment.
readme_command() {
    grep --max-count=1 --only-matching 'python3 -m venv .*pytest[^#]*' README.md
}

# Runs all parts of that command but the last, and shows their output only if they fail.
# The tests must not inherit the lock: those of the playground run pip, too, and have their own versions.
readme_set_up() {
    local command
    command=$(readme_command)
    with_locked_pip bash -c "${command% && *}" > .ci/set-up.log 2>&1 || { cat .ci/set-up.log; return 1; }
}

# shellcheck disable=SC2120  # Only `.ci/pythons` passes folders.
readme_tests() { # [FOLDER…]
    local command
    command=$(readme_command)
    env -u CI bash -c "${command##* && } \"\$@\"" bash "$@"
}

# Prints the minor versions of Python that pyproject.toml names, one in each line, the oldest first.
supported_pythons() {
    sed -n 's/.*"Programming Language :: Python :: \(3\.[0-9]*\)".*/\1/p' pyproject.toml
}

# Creates FOLDER/bin/python3 for a version of Python. It is the only program there, so that FOLDER/bin can go first on the PATH.
# Patch releases have broken bloompy before, so micromamba installs the newest one from conda-forge.
# Without micromamba, this takes the newest that the machine has, and fails if there is none.
provide_python() { # 3.N FOLDER
    local python=$2/python/bin/python
    rm -rf "$2"
    mkdir -p "$2/bin"
    if command -v micromamba > /dev/null; then
        micromamba create --quiet --yes --prefix "$2/python" --override-channels --channel conda-forge "python=$1" || exit
    else
        python=$(installed_python "$1")
        [ -n "$python" ] || return 1
        leave_out "micromamba is not installed" "any patch release of Python after $(version_of "$python")"
    fi
    printf '#!/usr/bin/env bash\nexec %q "$@"\n' "$python" > "$2/bin/python3"
    chmod +x "$2/bin/python3"
}

# Prints the path of the newest patch release in pyenv or on the PATH, or nothing.
installed_python() { # 3.N
    local python version
    for python in "${PYENV_ROOT:-$HOME/.pyenv}/versions/$1".*/bin/python "$(command -v "python$1" || true)"; do
        if version=$(version_of "$python"); then
            echo "$version $python"
        fi
    done | sort --version-sort | tail -n 1 | cut -d ' ' -f 2-
}

# Prints a version such as 3.15.1. Fails if this Python cannot make environments.
version_of() { # PYTHON
    "$1" -c 'import ensurepip, sys; print("%d.%d.%d" % sys.version_info[:3])' 2> /dev/null
}

# Reports a check that this machine cannot run. `.ci/run` collects these reports in the file LEFT_OUT, and lists them at its end.
leave_out() { # REASON CHECK
    if [ -n "${LEFT_OUT:-}" ]; then
        printf '%s\n    %s\n' "$1" "$2" >> "$LEFT_OUT"
    else
        printf 'Left out: %s. %s.\n' "$2" "$1"
    fi
}
