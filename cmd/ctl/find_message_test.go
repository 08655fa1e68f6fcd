package ctl

import "testing"

func TestFindMessageExitCodes(t *testing.T) {
	for _, c := range []struct {
		found, complete bool
		want            int
	}{{true, true, 0}, {true, false, 0}, {false, true, 1}, {false, false, 2}} {
		code := 0
		if err := (&messageReport{Found: c.found, Complete: c.complete}).outcome(); err != nil {
			code = new(Tool).failureOf(err).code
		}
		if code != c.want {
			t.Errorf("found %t, complete %t: exit code %d, want %d", c.found, c.complete, code, c.want)
		}
	}
}
