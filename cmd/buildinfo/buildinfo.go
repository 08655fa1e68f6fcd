// Package buildinfo determines the version of the running binary.
//
// A version is the release number, a plus sign and the commit, as in "0.4.0+1a2b3c4d". It is one word, so scripts, JSON fields and metric
// labels all use the same text, and nodes that run different commits of one release can be told apart.
package buildinfo

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"strings"
)

// Number is the number of the release that this source belongs to. deploy/release reads this line.
const Number = "0.6.0"

const (
	unknownCommit = "unknown-commit"
	modified      = "-dirty" // follows the commit if the source had uncommitted changes
	hashDigits    = 8
)

var (
	commitHash    = regexp.MustCompile(`^[0-9a-f]{7,}$`)
	pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(\+|$)`)
)

// Version is VersionWithCommit for a program that has no commit set at link time.
func Version(linked string) string { return VersionWithCommit(linked, "") }

// VersionWithCommit returns the version of the running binary. Its arguments are the values set at link time, and may be empty.
//
// A linked version is returned unchanged. Otherwise the result is Number and the first commit found in linkedCommit, in the source of a
// `git archive` export, or in the build information that Go records. Go records no commit for a tagged module version, so the result of
// `go install` with a tag is that tag.
func VersionWithCommit(linkedVersion, linkedCommit string) string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return version(linkedVersion, linkedCommit, archiveCommit, info)
}

func version(linkedVersion, linkedCommit, archived string, info *debug.BuildInfo) string {
	if linkedVersion != "" && linkedVersion != "dev" { // the Makefile of 0.3.0 and earlier links "dev" if it finds no version
		return linkedVersion
	}
	if !commitHash.MatchString(archived) {
		archived = "" // the placeholder
	}
	// An export that is unpacked inside an unrelated repository gets that repository's revision, so archived comes first.
	commit := cmp.Or(linkedCommit, archived, checkoutCommit(info), moduleCommit(info))
	if commit == "" && strings.HasPrefix(info.Main.Version, "v") {
		return info.Main.Version
	}
	return Number + "+" + cmp.Or(abbreviate(commit), unknownCommit)
}

// checkoutCommit returns the commit that Go records for a build in a Git checkout, or "".
func checkoutCommit(info *debug.BuildInfo) string {
	settings := make(map[string]string)
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	commit := settings["vcs.revision"]
	if commit != "" && settings["vcs.modified"] == "true" {
		commit += modified
	}
	return commit
}

// moduleCommit returns the commit in the module's pseudo-version, or "".
func moduleCommit(info *debug.BuildInfo) string {
	if match := pseudoVersion.FindStringSubmatch(info.Main.Version); match != nil {
		return match[1]
	}
	return ""
}

// abbreviate shortens a commit hash, so that a commit has the same version however it was built.
func abbreviate(commit string) string {
	hash := strings.TrimSuffix(commit, modified)
	if len(hash) <= hashDigits || !commitHash.MatchString(hash) {
		return commit
	}
	return hash[:hashDigits] + commit[len(hash):]
}
