package buildinfo

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"testing"
)

func TestVersion(t *testing.T) {
	const (
		hash        = "0123456789abcdef0123456789abcdef01234567"
		other       = "fedcba9876543210fedcba9876543210fedcba98"
		placeholder = "$Format:%H$"
		want        = Number + "+01234567"
	)
	for _, c := range []struct {
		name                                 string
		linkedVersion, linkedCommit, archive string
		module, revision, modified           string
		want                                 string
	}{
		{name: "make", linkedCommit: hash, module: "(devel)", want: want},
		{name: "make with an abbreviated commit", linkedCommit: "0123456", want: Number + "+0123456"},
		{name: "make in a modified tree", linkedCommit: hash + "-dirty", revision: other, want: want + "-dirty"},
		{name: "make with a commit that is not a hash", linkedCommit: "nightly-build", want: Number + "+nightly-build"},
		{name: "linked version", linkedVersion: "v1.0.0", linkedCommit: hash, module: "v0.9.0", want: "v1.0.0"},
		{name: "linked dev", linkedVersion: "dev", revision: hash, want: want},
		{name: "checkout", module: "v0.0.0-20260101120000-0123456789ab", revision: hash, modified: "false", want: want},
		{name: "checkout of a tag", module: "v0.9.0", revision: hash, want: want},
		{name: "modified checkout", module: "v0.0.0-20260101120000-0123456789ab+dirty", revision: hash, modified: "true", want: want + "-dirty"},
		{name: "archive", archive: hash, module: "(devel)", want: want},
		{name: "archive in an unrelated repository", archive: hash, revision: other, modified: "true", want: want},
		{name: "module without an earlier tag", module: "v0.0.0-20260101120000-0123456789ab", want: want},
		{name: "module after a tag", module: "v0.3.1-0.20260101120000-0123456789ab", want: want},
		{name: "module after a prerelease", module: "v0.4.0-rc.1.0.20260101120000-0123456789ab", want: want},
		{name: "tagged module", module: "v0.9.0", want: "v0.9.0"},
		{name: "copy of the source", module: "(devel)", want: Number + "+unknown-commit"},
		{name: "repository without commits", module: "(devel)", modified: "true", want: Number + "+unknown-commit"},
		{name: "no build information", want: Number + "+unknown-commit"},
	} {
		info := &debug.BuildInfo{
			Main:     debug.Module{Version: c.module},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: c.revision}, {Key: "vcs.modified", Value: c.modified}},
		}
		if got := version(c.linkedVersion, c.linkedCommit, cmp.Or(c.archive, placeholder), info); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// This test sees the placeholder in a checkout, and the substituted commit in an export.
func TestVersionOfThisBuild(t *testing.T) {
	want := regexp.MustCompile(`^` + regexp.QuoteMeta(Number) + `\+([0-9a-f]{8}(-dirty)?|unknown-commit)$`)
	if got := Version(""); !want.MatchString(got) {
		t.Errorf("got %q, want a match for %s", got, want)
	}
}
