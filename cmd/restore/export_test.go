package restore

import (
	"strings"
	"testing"
)

func TestControlArgumentsInABackupOfAnEarlierReleaseStayIgnored(t *testing.T) {
	const rate = `"x-max-delivery-rate":1`
	for _, c := range []struct {
		name, arguments, format string
		legacy, warns           bool
	}{
		{name: "an earlier release", arguments: rate, legacy: true},
		{name: "the current release", arguments: rate, format: `,"exact":{}`},
		{name: "no control", arguments: `"x-max-length":9`},
		{name: "deduplication stays on", arguments: rate + `,"x-message-deduplication":true`, warns: true},
	} {
		p := planFor(t, `"queues":[{"name":"q","arguments":{`+c.arguments+`}}]`+c.format, other, Options{})
		if len(p.definitions) != 1 {
			t.Fatalf("%s: %+v", c.name, p)
		}
		legacy := p.definitions[0].fields["legacy_arguments"] == true
		warns := strings.Contains(strings.Join(p.warnings, "\n"), "x-max-delivery-rate")
		if legacy != c.legacy || warns != c.warns {
			t.Errorf("%s: legacy_arguments is %t, warnings: %q", c.name, legacy, p.warnings)
		}
	}
}
