# shellcheck shell=bash
# Sourced by the scripts in this directory, which the Makefile's release targets call. CONTRIBUTING.md describes a release.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export TZ=UTC LC_ALL=C
umask 022

fail() {
	echo "$*" >&2
	exit 1
}

digest() { # FILE
	local sum
	sum=$(sha256sum <"$1")
	echo "sha256:${sum%% *}"
}

# Sets registry. Registries accept only lowercase names, and the name of a repository's owner can have capitals.
read_registry() {
	registry=${REGISTRY:-}
	registry=${registry,,}
	[[ $registry =~ ^[a-z0-9.:-]+(/[a-z0-9._-]+)+$ ]] || fail "REGISTRY is '$registry'; set it to a host and a path, such as registry.example.org/owner"
}

version=$(sed -n 's/^const Number = "\(.*\)"$/\1/p' cmd/buildinfo/buildinfo.go)
[ -n "$version" ] || fail 'cmd/buildinfo/buildinfo.go has no version number'
files=bin/release/$version                     # the files to attach to the release
references=$files/warren-$version-digests.txt # a line NAME:TAG@DIGEST for each image and for the chart
contents=$files.registry                       # their contents, in a directory for each digest, in skopeo's format "dir"
sources=warren-$version-shell-sources          # the archive with the Debian sources of the image with a shell, without .tar.gz

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
