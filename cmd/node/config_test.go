package node

import (
	"strings"
	"testing"
)

func TestSecondarySecretIsChecked(t *testing.T) {
	const first, second = "the first secret of the cluster", "the second secret of the cluster"
	for _, c := range []struct{ secret, secondary, want string }{
		{"", second, "--secondary-secret: a secondary secret also requires a cluster secret"},
		{first, "short", "--secondary-secret: invalid cluster secret: it is 5 bytes long"},
		{first, first + "\n", "--secondary-secret: invalid cluster secret: the secondary secret equals"},
	} {
		cfg := Config{Secret: c.secret, SecondarySecret: c.secondary}
		if _, err := cfg.clusterKeys(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("secrets %q and %q: %v, want %q", c.secret, c.secondary, err, c.want)
		}
	}
}

func TestValidate(t *testing.T) {
	for name, c := range map[string]struct {
		cfg  Config
		want string
	}{
		"single node":              {Config{Name: "n", DataDir: "d", Expect: 1}, ""},
		"three with seeds":         {Config{Name: "n", DataDir: "d", Expect: 3, Seeds: []string{"a:1"}}, ""},
		"three without seeds":      {Config{Name: "n", DataDir: "d", Expect: 3}, "needs seeds"},
		"join only, with seeds":    {Config{Name: "n", DataDir: "d", Seeds: []string{"a:1"}}, ""},
		"join only, without seeds": {Config{Name: "n", DataDir: "d"}, "needs seeds"},
		"negative node count":      {Config{Name: "n", DataDir: "d", Expect: -1}, "negative"},
		"a name with a space":      {Config{Name: "a b", DataDir: "d", Expect: 1}, "name"},
		"a RabbitMQ node name":     {Config{Name: "rabbit@a.b", DataDir: "d", Expect: 1}, ""},
		"a name without a host":    {Config{Name: "rabbit@", DataDir: "d", Expect: 1}, "name"},
		"no name":                  {Config{DataDir: "d", Expect: 1}, "name"},
		"no data directory":        {Config{Name: "n", Expect: 1}, "data directory"},
	} {
		err := c.cfg.Validate()
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
	if got := (Config{Expect: 0}).withDefaults().Expect; got != 0 {
		t.Errorf("a node that only joins expects %d", got)
	}
}
