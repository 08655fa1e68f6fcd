# shellcheck shell=bash
# The container registry, for ./upload.

registry_login() {
	local host=${registry%%/*}
	export REGISTRY_AUTH_FILE=$work/auth.json
	verify_tls=true
	[[ ! $host =~ ^(127\.0\.0\.1|localhost)(:[0-9]+)?$ ]] || verify_tls=false # as in Docker, a registry on loopback needs no TLS
	skopeo login --tls-verify=$verify_tls --username "$REGISTRY_USER" --password-stdin "$host" <<<"$REGISTRY_PASSWORD" >/dev/null
}

push() { # DIGEST DESTINATION
	skopeo copy --quiet --all --preserve-digests --dest-tls-verify=$verify_tls "dir:$contents/${1#sha256:}" "docker://$2"
}

# Pushes without a tag, and fails if the tag names other content. The push comes first because it creates the repository.
# For a repository that does not exist, a registry may deny access instead of reporting a missing tag.
registry_stage() { # NAME:TAG DIGEST
	local published
	push "$2" "${1%:*}@$2"
	if skopeo inspect --raw --tls-verify=$verify_tls "docker://$1" >"$work/manifest" 2>"$work/error"; then
		published=$(digest "$work/manifest")
		[ "$published" = "$2" ] || fail "$1 is already published as $published, but this build is $2; $remedy"
	elif ! grep -q 'manifest unknown' "$work/error"; then
		fail "cannot tell whether $1 is already published: $(<"$work/error")"
	fi
}

registry_tag() { # NAME:TAG DIGEST
	push "$2" "$1"
	echo "published $1@$2"
}

# A chart needs no such tag, because Helm selects the highest version.
registry_tag_latest() { # NAME:TAG DIGEST
	case $1 in
	"$registry/warren:$version") registry_tag "$registry/warren:latest" "$2" ;;
	"$registry/warren:$version-shell") registry_tag "$registry/warren:shell" "$2" ;;
	esac
}
