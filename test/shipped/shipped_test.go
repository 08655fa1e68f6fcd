package shipped

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/config"
)

func TestUnnamedAndOutdatedDeviationsAreReported(t *testing.T) {
	defaults, cfg := Load(t, nil, nil), config.Defaults()
	if found := problems(defaults, cfg, nil); len(found) > 0 {
		t.Fatalf("config.Defaults differs from the server: %q", found)
	}
	cfg.BalanceQueues, cfg.Auth.AnonymousUser, cfg.World.NoControl, cfg.Zone = false, "", true, "a"
	var fields []string
	for _, problem := range problems(defaults, cfg, Deviations{"World": "a reason", "Replicas": "a reason", "Zone": ""}) {
		fields = append(fields, strings.Fields(problem)[0])
	}
	if got, want := strings.Join(fields, " "), "Zone Auth.AnonymousUser BalanceQueues Replicas Zone"; got != want {
		t.Errorf("the reported fields are %q, want %q", got, want)
	}
}
