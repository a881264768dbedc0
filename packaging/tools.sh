# shellcheck shell=bash
# Sourced by the scripts that need the tools of `cargo xtask dist`. Adds those of install-tools.sh to the PATH.

tools=${XDG_CACHE_HOME:-$HOME/.cache}/consign/dist-tools
PATH=$tools/bin:$PATH:/usr/sbin
[ ! -d "$tools/python" ] || export CARGO_ZIGBUILD_PYTHON_PATH=$tools/python/bin/python

# The oldest glibc on which the portable binary runs. RHEL 8 and Debian 10 have it.
export GLIBC_MINIMUM=2.28

# Compose is a program of its own, or a plugin of docker.
compose=(docker-compose)
if ! command -v docker-compose >/dev/null && docker compose version >/dev/null 2>&1; then
    compose=(docker compose)
fi

# Runs a command so that its mounts and processes end with it, even after Ctrl-C.
isolated=(unshare --mount --pid --fork --kill-child --mount-proc)

# write_checksums DIRECTORY lists all files below it in its SHA256SUMS.
write_checksums() {
    (cd "$1" && find . -type f -name 'consign*' -printf '%P\0' | sort -z | xargs -0 sha256sum >SHA256SUMS)
}

require_tools() {
    require actionlint buildah cargo-zigbuild curl debootstrap "${compose[0]}" dockerfile-utils dpkg-shlibdeps go ip \
        jar javac jq kubernetes-validate lintian mvn npm pyproject-build shellcheck sqlite3 systemd-analyze wheel zip
}

require_vm_tools() {
    if [ "$(uname -m)" != x86_64 ]; then
        echo "The VM runs only the packages for x86-64. Use a host of that architecture." >&2
        return 1
    fi
    require buildah debootstrap dpkg-shlibdeps jq mke2fs psql qemu-system-x86_64 socat ssh yq
}

# require TOOL... fails with a list of everything that the checks need and this machine lacks.
require() {
    local tool missing=() status=0
    for tool in "$@"; do
        command -v "$tool" >/dev/null || missing+=("$tool")
    done
    if ((${#missing[@]})); then
        echo "missing tools: ${missing[*]}" >&2
        echo "Install Go, Node and micromamba, and then run packaging/install-tools.sh [--vm] as root." >&2
        status=1
    fi
    if ! "${isolated[@]}" --net true 2>/dev/null; then
        echo "The checks cannot create namespaces. Run them as root, and in a container with --privileged." >&2
        status=1
    fi
    return $status
}
