package restore

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
)

// export is a parsed definitions file.
type export struct {
	definitions []definition
	exclusive   []definition // exclusive queues and their bindings
	exact       bool         // true if argument types and binding order are included; earlier releases omit both
	counted     bool         // true if replica counts are included; releases before 0.6.0 neither export nor import them
	nodes       int64        // the size of the exported cluster if it is less than 3, and otherwise 0
	overlapping []string     // see standby.MarkOverlapping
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
	if extra["nodes"] != nil {
		if err := json.Unmarshal(extra["nodes"], &e.nodes); err != nil {
			return e, err
		}
	}
	_ = json.Unmarshal(file["overlapping"], &e.overlapping) // optional, and needed only for a warning
	if e.exclusive, err = parseLists(extra, "exclusive_"); err != nil {
		return e, err
	}
	if e.definitions, err = parseLists(file, ""); err != nil {
		return e, err
	}
	replicated, err := parseLists(extra, "replicated_")
	counts := make(map[string]any)
	e.counted = extra["replicated_queues"] != nil
	for _, d := range replicated {
		counts[d.String()] = d.fields["replicas"]
	}
	for _, d := range e.definitions {
		if d.list == "queues" && counts[d.String()] != nil {
			d.fields["replicas"] = counts[d.String()]
		}
	}
	return e, err
}

func (d definition) isTypedBinding() bool {
	return d.list == "bindings" && d.fields["typed_arguments"] != nil
}

// adapt makes the backup's definitions comparable with the cluster's when only one side includes argument types (see export.exact).
func (e export) adapt(live export, queues []restore.Queue) error {
	for i := 0; !live.counted && i < len(e.definitions); i++ {
		delete(e.definitions[i].fields, "replicas")
	}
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
		if controls, deduplicates := d.controls(); len(controls) > 0 && !deduplicates {
			d = d.with("legacy_arguments", true) // the release that wrote the backup ignored these arguments
		}
		e.definitions[i] = d
	}
	return nil
}

// controls lists the control arguments of a queue. It also reports whether the queue has the deduplication argument, which
// legacy_arguments would turn off too.
func (d definition) controls() (names []string, deduplicates bool) {
	if d.list != "queues" {
		return nil, false
	}
	arguments, _ := d.fields["arguments"].(map[string]any)
	_, deduplicates = arguments[policy.MessageDeduplication]
	return slices.DeleteFunc(topology.ControlArguments(), func(name string) bool { return arguments[name] == nil }), deduplicates
}

// warnOfEnabledControls warns about new queues whose control arguments were ignored when the backup was taken, but cannot stay ignored.
func (p *planner) warnOfEnabledControls() {
	if p.backup.exact {
		return
	}
	for _, d := range p.definitions {
		controls, deduplicates := d.controls()
		if len(controls) > 0 && deduplicates && p.changes(d) {
			p.warnings = append(p.warnings, d.String()+" is from a release that ignored "+strings.Join(controls, ", ")+
				"; if the cluster is at level 4, these arguments take effect")
		}
	}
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
