package ctl

import (
	"strings"
	"testing"
)

// max-age is the only policy key whose time has a unit, so the general advice to write milliseconds would fail again.
func TestHintForMaxAgeNamesItsUnits(t *testing.T) {
	for _, value := range []string{`<<"7d">>`, `<<"3600">>`, `3600000`} {
		hint := policyHint("Validation failed\n\n"+value+" is not a valid max age\n", false)
		if !strings.Contains(hint, `"7D"`) {
			t.Errorf("%s: got the hint %q", value, hint)
		}
	}
}

func TestHintAboutNumbersIsOnlyForNumericKeys(t *testing.T) {
	for what, want := range map[string]bool{
		"consumer-timeout-action value. Must be one of: cancel, close": false, "overflow value": false, "consumer timeout": true,
	} {
		if hint := policyHint(`<<"kill">> is not a valid `+what, false); strings.Contains(hint, "numbers") != want {
			t.Errorf("%s: got the hint %q", what, hint)
		}
	}
}
