package doctor

import (
	"strings"
	"testing"
)

func TestRemedyFitsTheMissingDeadLetterTarget(t *testing.T) {
	lost := []Queue{{Name: "q", LostLetters: map[string]uint64{noTarget: 1}}}
	for target, want := range map[string]string{
		`exchange "dlx"`: "Declare the dead-letter exchange and bind a queue to it",
		`queue "failed"`: `Declare queue "failed", or`,
		"":               "The default exchange takes no bindings",
	} {
		var targets []MissingTarget
		if target != "" {
			targets = []MissingTarget{{Queue: "q", Target: target}}
		}
		if found := missingTargets(targets, lost); len(found) != 1 || !strings.Contains(found[0].Remedy, want) {
			t.Errorf("%q: got %+v, want the remedy %q", target, found, want)
		}
	}
}
