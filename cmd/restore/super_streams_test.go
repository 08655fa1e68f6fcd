package restore

import (
	"errors"
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/restore"
)

func TestASuperStreamsExchangeIsDeletedFirstAndImportedWithItsBindings(t *testing.T) {
	all, err := parseDefinitions([]byte(`{
		"exchanges": [{"vhost": "v", "name": "s", "type": "direct"}, {"vhost": "v", "name": "x", "type": "direct"}],
		"queues": [{"vhost": "v", "name": "s-0"}],
		"bindings": [
			{"vhost": "v", "source": "s", "destination": "s-0", "destination_type": "queue", "arguments": {"x-stream-partition-order": 0}},
			{"vhost": "v", "source": "x", "destination": "s-0", "destination_type": "queue"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	name := restore.Name{VHost: "v", Name: "s-0"}
	existing := cluster{export: export{definitions: all}, queues: map[restore.Name]restore.Status{name: {State: restore.Occupied}}}
	for _, c := range []struct {
		opts   Options
		target cluster
		want   string
	}{
		{Options{}, cluster{queues: map[restore.Name]restore.Status{name: {State: restore.Missing}}}, "[] [], x s-0, s s x"},
		{Options{Overwrite: true}, existing, "[s] [s-0], x s-0, s s x"},
		{Options{Overwrite: true, VHost: "v", Queue: "s-0"}, existing, "[] [s-0], s-0 x, s s x"},
	} {
		p, deleted := makePlan(c.opts, export{definitions: all}, []restore.Queue{{Name: name}}, c.target), []string{}
		for _, q := range p.deletions {
			deleted = append(deleted, q.Name.Name)
		}
		before, after := p.imports()
		if got := fmt.Sprintf("%v %v, %s, %s", deleted[:p.deletedFirst], deleted[p.deletedFirst:], names(before), names(after)); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.opts, got, c.want)
		}
	}
}

func TestASuperStreamsExchangeCountsTowardTheSizeOfTheSecondImport(t *testing.T) {
	exchanges, err := parseDefinitions([]byte(`{"exchanges": [{"vhost": "v", "name": "s", "type": "direct"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	bindings, err := parseDefinitions([]byte(`{"bindings": [
		{"vhost": "v", "source": "s", "destination": "s-0", "destination_type": "queue", "arguments": {"x-stream-partition-order": 0}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	file, err := encodeDefinitions(bindings, 0)
	if err != nil {
		t.Fatal(err)
	}
	p := plan{definitions: exchanges, bindings: bindings}
	if err := p.checkLimits(cluster{maxImportBytes: int64(len(file))}); !errors.Is(err, ErrLimit) {
		t.Errorf("with a limit that fits only the bindings: got %v, want %v", err, ErrLimit)
	}
}
