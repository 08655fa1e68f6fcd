package roundtrip

import (
	"reflect"
	"strings"
	"testing"
)

func TestCompareReportsEachDifference(t *testing.T) {
	record := func(id string, value any) Record { return newRecord(id, object{"list": []any{value}}) }
	a, b, subject := record("a", 2.0), record("b", nil), Subject{Messages, "q"}
	for _, c := range []struct {
		name string
		got  []Record
		want string
	}{
		{"equal", []Record{a, b}, ""},
		{"lost", nil, Contents},
		{"repeated", []Record{a, b, a}, Contents},
		{"reordered", []Record{b, a}, Order},
		{"void value dropped", []Record{a, {ID: "b"}}, "list.0"},
		{"type changed and another lost", []Record{record("a", 2)}, "list.0 contents"},
	} {
		var fields []string
		for _, d := range Compare(Observation{subject: c.got}, Observation{subject: {a, b}}) {
			fields = append(fields, d.Field)
		}
		if got := strings.Join(fields, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestSameSeedGeneratesSameState(t *testing.T) {
	if !reflect.DeepEqual(Draw(1, AllFeatures), Draw(1, AllFeatures)) || reflect.DeepEqual(Draw(1, AllFeatures), Draw(2, AllFeatures)) {
		t.Error("states must be equal exactly if their seeds are")
	}
}
