package roles

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

func results(checks []standby.Check) string {
	var words []string
	for _, c := range checks {
		words = append(words, c.Subject+":"+c.Result)
	}
	return strings.Join(words, " ")
}

func TestASwitchoverChecksBeforeItClosesThePrimary(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.nonDurable = NonDurable{Queues: 1, Messages: 100, VHost: "/", Name: "thumbnails"}
		a.users = map[string]auth.User{"guest": {}}
		b.health.Problems = []health.Problem{{Kind: health.ResourceAlarm, Summary: "disk alarm"}, {Kind: health.NodeDown}}
		b.health.Unknowns = []string{"no response"}
		b.mustFollow(t, b.request())
		const want = "health:failed health:warning health:unknown messages:warning logins:warning"
		status, err := b.Switchover(t.Context(), standby.SwitchoverRequest{DryRun: true, Force: true})
		if err != nil || results(status.Checks) != want || !strings.Contains(status.Checks[3].Text, `100 message(s), such as "thumbnails"`) {
			t.Fatalf("dry run: %+v, %v", status, err)
		}
		refused(t, errorOf(b.Switchover(t.Context(), standby.SwitchoverRequest{})), "disk alarm")
		refused(t, errorOf(a.Switchover(t.Context(), standby.SwitchoverRequest{DryRun: true})), "on the standby")
		if a.expect(t, pair.Primary, standby.Following); b.Get().Switchover.Attempt != 0 {
			t.Fatal("an attempt has begun")
		}
		if status, err = b.Switchover(t.Context(), standby.SwitchoverRequest{Force: true}); err != nil || !status.Serving || results(status.Checks) != want {
			t.Errorf("with force: %+v, %v", status, err)
		}
	})
}

func TestTheChecksOfAnOlderPrimaryAreUnknown(t *testing.T) {
	var response exchange
	if err := decode(strings.NewReader(`{"report":{"id":"p"}}`), maxMessageBytes, &response); err != nil {
		t.Fatal(err)
	}
	if got := results(new(Checker).checkUncopied(response.Uncopied, []string{"guest"})); got != "messages:unknown logins:unknown" {
		t.Error(got)
	}
}

func TestLocalUsersAreComparedDespiteTheirSalts(t *testing.T) {
	user := func(password string, salt byte, tags ...string) map[string]auth.User {
		return map[string]auth.User{"app": {PasswordHash: auth.HashPassword(password, [4]byte{salt}), Tags: tags}}
	}
	for name, c := range map[string]struct {
		primary, standby map[string]auth.User
		want             string
	}{
		"default password":       {user("default", 1, "a", "b"), user("default", 2, "b", "a"), "ok"},
		"same hash":              {user("new", 1), user("new", 1), "ok"},
		"only on the standby":    {nil, user("new", 1), "ok"},
		"changed on both":        {user("new", 1), user("new", 2), "unknown"},
		"changed on the primary": {user("new", 1), user("default", 2), "warning"},
		"changed on the standby": {user("default", 1), user("new", 2), "warning"},
		"only on the primary":    {user("default", 1), nil, "warning"},
		"other tags":             {user("default", 1, "a"), user("default", 2), "warning"},
	} {
		primary, own, local := (&site{users: c.primary}).checker(), (&site{users: c.standby}).checker(), []string{"app"}
		if got := results(own.checkUncopied(primary.describeUncopied(t.Context(), local), local)); got != "messages:ok logins:"+c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
