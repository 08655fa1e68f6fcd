package restore

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/restore"
)

func TestLimitsAreCheckedBeforeAnyChange(t *testing.T) {
	parse := func(limits, queues string) []definition {
		all, err := parseDefinitions([]byte(`{"vhosts": [{"name": "v", "limits": {` + limits + `}}], "queues": [` + queues + `]}`))
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	const a, b, one, two = `{"vhost": "v", "name": "a"}`, `{"vhost": "v", "name": "b"}`, `"max-queues": 1`, `"max-queues": 2`
	for _, c := range []struct {
		name, limit, backupLimit, queues string
		deleteA, refused                 bool
		maxImportBytes                   int64
	}{
		{name: "a new queue exceeds the limit", limit: one, queues: a, refused: true},
		{name: "a replaced queue counts once", limit: two, queues: a, deleteA: true},
		{name: "no queue is added", limit: one, queues: a + "," + b},
		{name: "a deleted queue could not return", limit: one, queues: a + "," + b, deleteA: true, refused: true},
		{name: "the backup raises the limit", limit: one, backupLimit: two},
		{name: "the backup removes the limit", limit: one, backupLimit: `"max-connections": 1`},
		{name: "the backup lowers the limit", limit: two, backupLimit: one, refused: true},
		{name: "a new limit is set after the queues", backupLimit: one},
		{name: "the definitions are too large", maxImportBytes: 50, refused: true},
	} {
		p := plan{definitions: parse(c.backupLimit, a+","+b)}
		if c.deleteA {
			p.deletions = []restore.Queue{{Name: restore.Name{VHost: "v", Name: "a"}}}
		}
		err := p.checkLimits(cluster{export: export{definitions: parse(c.limit, c.queues)}, maxImportBytes: c.maxImportBytes})
		if errors.Is(err, ErrLimit) != c.refused {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestRestoreChecksClusterLimitsOnlyForObjectsThatItCreates(t *testing.T) {
	const (
		x          = `"exchanges": [{"vhost": "v", "name": "x"}]`
		autoDelete = `"exchanges": [{"vhost": "v", "name": "x", "auto_delete": true}],
			"bindings": [{"vhost": "v", "source": "x", "destination": "q", "destination_type": "queue"}]`
	)
	parse := func(lists string) []definition {
		all, err := parseDefinitions([]byte("{" + lists + "}"))
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	for _, c := range []struct {
		name, cluster, backup string
		used                  uint64 // number of existing exchanges; the limit is 20
		refused               bool
	}{
		{name: "a new virtual host fits", backup: x + `, "vhosts": [{"name": "v"}]`, used: 12},
		{name: "its predeclared exchanges count", backup: x + `, "vhosts": [{"name": "v"}]`, used: 13, refused: true},
		{name: "they are never refused themselves", backup: `"vhosts": [{"name": "v"}]`, used: 20},
		{name: "an existing exchange is not declared", cluster: x, backup: x, used: 21},
		{name: "a federation exchange counts", backup: `"exchanges": [{"vhost": "v", "name": "f", "type": "x-federation-upstream"}]`, used: 20, refused: true},
		{name: "an auto-delete exchange returns", cluster: autoDelete, backup: autoDelete, used: 20},
		{name: "an auto-delete exchange could not return", cluster: autoDelete, backup: autoDelete, used: 21, refused: true},
	} {
		p := plan{definitions: parse(c.backup), deletions: []restore.Queue{{Name: restore.Name{VHost: "v", Name: "q"}}}}
		err := p.checkLimits(cluster{export: export{definitions: parse(c.cluster)}, limits: map[string]restore.Limit{"exchanges": {Max: 20, Used: c.used}}})
		if errors.Is(err, ErrLimit) != c.refused {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
