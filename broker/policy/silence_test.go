package policy

import (
	"reflect"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func silencing(value any) *Policy { return &Policy{Definition: map[string]any{SilenceKey: value}} }

func TestSilencedKindsAreValidated(t *testing.T) {
	for want, value := range map[string]any{
		"Must be a list": "no_consumers", "list of kinds": []any{}, "Must be one of: clients_refused": []any{"no_consumers", "no_consumer"},
		"node_down": []any{"node_down"}, "kind of finding": []any{[]any{}},
	} {
		if err := Check(silencing(value), false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", value, err, want)
		}
	}
	p := silencing([]any{"no_consumers"})
	if Check(p, true) != nil || CheckLevel(p, level.Fifth) != nil || CheckLevel(p, level.Fourth) == nil {
		t.Error("the key must be valid from level 5, and only then")
	}
	if !p.Silences("no_consumers") || p.Silences("queue_growing") || (*Policy)(nil).Silences("no_consumers") {
		t.Error("wrong kinds are silenced")
	}
	both := []any{"no_consumers", "queue_growing"}
	if got := Effective(p, silencing([]any{"queue_growing", "no_consumers"}))[SilenceKey]; !reflect.DeepEqual(got, both) {
		t.Errorf("the effective list is %v, want %v", got, both)
	}
}

func TestLeaksCanBeSilencedFromLevel6(t *testing.T) {
	if p := silencing([]any{"leak_suspected"}); Check(p, true) != nil || CheckLevel(p, level.Sixth) != nil || CheckLevel(p, level.Fifth) == nil {
		t.Error("the kind must be valid from level 6, and only then")
	}
}
