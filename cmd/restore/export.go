package restore

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/restore"
)

// export is a parsed definitions file.
type export struct {
	definitions []definition
	exclusive   []definition // exclusive queues and their bindings
	exact       bool         // true if argument types and binding order are included; earlier releases omit both
}

func parseExport(text []byte) (e export, err error) {
	var file, extra map[string]json.RawMessage
	if err := json.Unmarshal(text, &file); err != nil {
		return e, err
	}
	e.exact = file["exact"] != nil
	if e.exact {
		if err := json.Unmarshal(file["exact"], &extra); err != nil {
			return e, err
		}
	}
	if e.exclusive, err = parseLists(extra, "exclusive_"); err != nil {
		return e, err
	}
	e.definitions, err = parseLists(file, "")
	return e, err
}

func (d definition) isTypedBinding() bool {
	return d.list == "bindings" && d.fields["typed_arguments"] != nil
}

// adapt makes the backup's definitions comparable with the cluster's when only one side includes argument types (see export.exact).
func (e export) adapt(live export, queues []restore.Queue) error {
	switch {
	case !live.exact && slices.ContainsFunc(e.definitions, definition.isTypedBinding):
		return errors.New("the node cannot restore the typed binding arguments of this backup; connect to an upgraded node")
	case e.exact || !live.exact:
		return nil
	}
	// The backup lacks argument types. If the cluster has an otherwise identical object, copy the types from that object.
	existing, paused := make(map[string]definition), make(map[restore.Name]bool)
	for _, d := range live.definitions {
		if d.fields["typed_arguments"] != nil || d.fields["legacy_arguments"] != nil {
			existing[d.with("typed_arguments", nil).String()] = d
		}
	}
	for _, q := range queues {
		paused[q.Name] = q.Paused
	}
	for i, d := range e.definitions {
		if old, ok := existing[d.String()]; ok && d.equal(old) {
			d = old
		}
		if name, _ := d.name(); d.list == "queues" {
			d = d.with("paused", paused[name])
		}
		e.definitions[i] = d
	}
	return nil
}

// warnOfUntypedBindings warns about new bindings with an ambiguous numeric argument. In a backup without
// argument types, a number may originally have been a double, a decimal or a timestamp.
func (p *planner) warnOfUntypedBindings() {
	if p.backup.exact {
		return
	}
	for _, d := range p.bindings {
		arguments, _ := d.fields["arguments"].(map[string]any)
		for _, value := range arguments {
			if _, number := value.(json.Number); number && p.changes(d) {
				p.warnings = append(p.warnings, d.String()+" is from a release whose backups lack argument types; "+
					"if it matched a floating-point number, a decimal or a timestamp, bind it again")
				break
			}
		}
	}
}
