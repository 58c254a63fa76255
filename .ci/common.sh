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
