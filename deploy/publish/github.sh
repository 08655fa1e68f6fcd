# shellcheck shell=bash
# The GitHub release and its files, for ./upload. The release stays a draft, which users cannot see, until it is complete.

releases=$GITHUB_API_URL/repos/$GITHUB_REPOSITORY/releases

github() { # METHOD URL [CURL_ARGUMENT...]: prints the response
	curl --silent --show-error --fail-with-body --max-time 1800 --output "$work/response" --request "$1" \
		--header @- --header 'Accept: application/vnd.github+json' "${@:2}" <<<"Authorization: Bearer $GITHUB_TOKEN" ||
		fail "$1 $2 failed: $(cat "$work/response")"
	cat "$work/response"
	: >"$work/response"
}

github_json() { github "$1" "$2" --header 'Content-Type: application/json' --data "$3"; } # METHOD URL BODY

# Sets release to the release of TAG, or to nothing. Only the list has drafts.
release_find() {
	local page list
	: >"$work/response"
	for ((page = 1; ; page++)); do
		list=$(github GET "$releases?per_page=100&page=$page")
		release=$(jq --arg tag "$TAG" 'first(.[] | select(.tag_name == $tag))' <<<"$list")
		[ -z "$release" ] && [ "$(jq length <<<"$list")" = 100 ] || return 0
	done
}

release_is_public() { [ -n "$release" ] && [ "$(jq .draft <<<"$release")" = false ]; }

# These two print a line "DIGEST NAME" for each file. An interrupted upload leaves a file in another state than "uploaded".
release_files() { jq -r '.assets[] | select(.state == "uploaded") | "\(.digest) \(.name)"' <<<"$release" | sort; }
local_files() { (cd "$files" && sha256sum -- * | sed 's/^/sha256:/; s/  / /' | sort); }

release_compare() {
	release_files >"$work/published"
	local_files >"$work/built"
	diff "$work/published" "$work/built" >&2 || fail "the release $TAG is already published with other files (<) than those of this build (>); $remedy"
}

# Makes the draft's files equal to the local ones.
release_stage() {
	local id sum name url
	[ -n "$release" ] || release=$(github_json POST "$releases" "{\"tag_name\": \"$TAG\", \"name\": \"Warren $version\", \"draft\": true}")
	local_files >"$work/built"
	: >"$work/kept"
	jq -r '.assets[] | "\(.id) \(if .state == "uploaded" then .digest else "incomplete" end) \(.name)"' <<<"$release" >"$work/assets"
	while read -r id sum name; do
		if grep -qxF "$sum $name" "$work/built"; then
			echo "$sum $name" >>"$work/kept"
		else
			github DELETE "$releases/assets/$id" >/dev/null
		fi
	done <"$work/assets"
	url=$(jq -r '.upload_url | split("{")[0]' <<<"$release")
	while read -r sum name; do
		! grep -qxF "$sum $name" "$work/kept" || continue
		github POST "$url?name=$name" --header 'Content-Type: application/octet-stream' --data-binary "@$files/$name" >"$work/asset"
		[ "$(jq -r .digest "$work/asset")" = "$sum" ] || fail "$name did not arrive intact; run the upload again"
	done <"$work/built"
}

# With "legacy", GitHub chooses the latest release by version, so a patch of an older version does not become it.
# GitHub removes the tag from a draft if an update omits tag_name.
release_publish() {
	local change
	change=$(jq -n --rawfile references "$references" --arg tag "$TAG" --arg sources "$sources.tar.gz" \
		--arg commands "docker pull $registry/warren:$version"$'\n'"helm install warren oci://$registry/charts/warren --version $version" \
		'{tag_name: $tag, draft: false, prerelease: ($tag | contains("-")), make_latest: "legacy", body: "CHANGELOG.md in each archive lists the changes. To get the image, or to install a cluster on Kubernetes:\n\n```\n\($commands)\n```\n\nThe images and the Helm chart are:\n\n```\n\($references)```\n\n\($sources) has the sources of BusyBox, Bash and the GNU C Library, which are in the image with a shell.\n"}')
	github_json PATCH "$releases/$(jq .id <<<"$release")" "$change" >/dev/null
	echo "published the release $TAG"
}

# Prints the tag of the latest release. A prerelease is never the latest, and GitHub has none to report if only prereleases exist.
release_latest() {
	[[ $TAG == *-* ]] || github GET "$releases/latest" | jq -r .tag_name
}
