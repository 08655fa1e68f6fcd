package auth

import (
	"net"
	"testing"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/pattern"
)

func TestVariablesInTopicPermissionsAreExpandedAsLiteralText(t *testing.T) {
	for _, c := range []struct {
		expression, user, key string
		want                  bool
	}{
		{`^{username}\.`, "a.b", "a.b.x", true},
		{`^{username}\.`, "a.b", "aXb.x", false},
		{`^{username}$`, "{vhost}", "{vhost}", true},
		{`^[{username}]$`, "a-z", "m", false},
		{`^[{username}]$`, "a-z", "-", true},
		{`^\Q{username}.\E`, "a.b", "a.b.x", true},
		{`^\Q{username}\E$`, `\E|`, "other", false},
		{`^\\{username}$`, "d", `\d`, true},
		{`^(?!x){username}$`, "é #", "é #", true},
		{`(?x) ^ {username} $`, "a #b", "a #b", true},
		{`(?x) ^ {username} $`, "a #b", "a", false},
	} {
		p, err := pattern.Compile(expand(c.expression, c.user, "/", ""))
		if err != nil || p.Match(c.key) != c.want {
			t.Errorf("%s for user %q on %q: want %v; error %v", c.expression, c.user, c.key, c.want, err)
		}
	}
}

// User names that yield the same label must count as one source, or Prometheus gets duplicate series.
func TestLoginAttemptsAreCountedBySanitizedUserName(t *testing.T) {
	a := Attempts{Sources: true}
	for _, user := range []string{"a\xff", "a\xfe"} {
		a.Count("amqp091", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, user, false)
	}
	if got := a.BySource(); len(got) != 1 || got[0].Failed != 2 || !utf8.ValidString(got[0].User) {
		t.Errorf("%+v", got)
	}
}
