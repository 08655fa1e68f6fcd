package statefields

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

// roots returns the types of the states, and those that only an interface or a view leads to.
func roots(t *testing.T) []reflect.Type {
	s, w := queue.NewState(), NewWalker(t, Snapshot)
	s.Apply(queue.Entry{Commands: []queue.Command{
		queue.Configure{Queue: 1, Settings: queue.Settings{Name: "s", Stream: true}},
		queue.DeclarePublisher{Queue: 1, Reference: "p", Node: "n"},
		queue.Restore{Queue: 1, Backup: 1},
		queue.RestoreDeduplication{Queue: 1, Backup: 1, Stamps: []queue.StoredStamp{{Number: 1}}},
	}})
	w.Describe([]any{s, queue.Message{}, topology.Decimal{}}, nil)
	fsm, _ := reflect.TypeFor[meta.Meta]().FieldByName("fsm")
	state, _ := fsm.Type.Elem().FieldByName("state")
	return slices.AppendSeq([]reflect.Type{state.Type}, maps.Keys(w.fields))
}

func TestEveryFieldIsDeclared(t *testing.T) {
	types, fields := make(map[string]bool), make(map[string]field)
	visited := make(map[reflect.Type]bool) // the instances of a generic type share a name
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		switch held := contents(reflect.Zero(typ)); {
		case !held.IsValid():
		case held.Type() != typ:
			visit(held.Type())
		case typ.Kind() == reflect.Map:
			visit(typ.Key())
			visit(typ.Elem())
		case typ.Kind() == reflect.Pointer, typ.Kind() == reflect.Slice, typ.Kind() == reflect.Array:
			visit(typ.Elem())
		case typ.Kind() == reflect.Struct && !visited[typ]:
			visited[typ], types[typeName(typ)] = true, true
			matched, err := match(typ, declarationsOf(typeName(typ)))
			if err != nil {
				t.Error(err)
			}
			for _, f := range matched {
				if fields[f.fullName] = f; f.compared != 0 || f.as != "" {
					visit(f.typ)
				}
			}
		}
	}
	for _, root := range roots(t) {
		visit(root)
	}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(queueGroup)), maps.Keys(metaGroup)) {
		if !types[name] {
			t.Errorf("%s is in no replicated state; remove or rename it in internal/statefields", name)
		}
	}
	for name, f := range fields {
		for target := range strings.FieldsSeq(f.as) {
			if fields[target].compared == 0 {
				t.Errorf("%s is declared to be compared as %s; name a field that a round trip compares", name, target)
			}
		}
		if f.compared != 0 && f.compared != allTrips && !f.derived && f.as+f.reason == "" {
			t.Errorf("%s is left out of a copy; give the reason", name)
		}
	}
	t.Logf("%d fields", len(fields))
}

func TestUndeclaredAndStaleFieldsAreNamed(t *testing.T) {
	_, err := match(reflect.TypeFor[queue.Limit](), []declaration{stored("Set Old")})
	for _, want := range []string{"queue.Limit.N is not declared", "queue.Limit.Old does not exist"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAMoveMustCarryWhatAStandbyLacks(t *testing.T) {
	d := stored("field").notIn(Backup|Standby, "reason")
	if d.compared != Snapshot|Move || d.notIn(Move, "another reason").compared != Snapshot {
		t.Errorf("the field is compared on the trips %04b", d.compared)
	}
}

// failures records what a Walker reports.
type failures struct {
	testing.TB
	text string
}

func (f *failures) Errorf(format string, args ...any) { f.text += fmt.Sprintf(format, args...) }
func (f *failures) Fatalf(format string, args ...any) { f.Errorf(format, args...) }

func TestWalkerReportsLostAndUnusedFields(t *testing.T) {
	for _, c := range []struct {
		trip           Trip
		copied, source any
		want           string
	}{
		{Backup, topology.Link{Pause: 1}, topology.Link{Pause: 1, Revision: 2}, ""},
		{Standby, topology.Link{Pause: 1}, topology.Link{Pause: 1, Revision: 2}, "the standby does not carry topology.Link.Revision"},
		{Standby, topology.Link{Pause: 1}, topology.Link{Pause: 1}, "topology.Link.Revision is zero in every state"},
		{Snapshot, map[string]int{}, map[string]int{"offset": 0}, "the copy has nothing and the source 0"},
		{Snapshot, []any{int32(1)}, []any{int64(1)}, "(int32)"},
		{Snapshot, []byte{}, []byte(nil), ""},
	} {
		got := &failures{TB: t}
		w := NewWalker(got, c.trip)
		w.RequireEqual(c.copied, c.source)
		w.RequireCoverage()
		if !strings.Contains(got.text, c.want) || (c.want == "") != (got.text == "") {
			t.Errorf("%+v: got %q", c, got.text)
		}
	}
}
