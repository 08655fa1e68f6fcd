// Package statefields keeps a field of a replicated state from being forgotten in a snapshot, a backup, a standby or the move of a queue.
// Only tests import it.
//
// queue_group.go and meta_group.go declare every field. A Walker reads a state by reflection, so a round trip compares a new field without
// further code. These tests generate the states, and fail unless each stored field is nonzero in one of them:
//
//   - TestSnapshotCarriesEveryField, in broker/queue, broker/topology, broker/mqttstate and cluster/meta
//   - TestMirrorCarriesEveryField in broker/queue, whose many rounds also find a missing change mark
//   - TestMoveCarriesEveryField in broker/queue, which moves the queues of the snapshot test's states to another group
//   - TestBackupCarriesEveryField and TestStandbyCarriesEveryField in test/sim, between complete nodes
//
// Only the last two need a build tag, so make test does not check backups. Run them with:
//
//	go test -tags system -run EveryField ./test/sim
package statefields

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Trip is a set of ways in which a state is copied.
type Trip uint8

// The round trips.
const (
	Snapshot Trip = 1 << iota
	Backup
	Standby
	Move // of one queue to another group

	allTrips = Snapshot | Backup | Standby | Move
)

func (t Trip) String() string {
	return map[Trip]string{Snapshot: "snapshot", Backup: "backup", Standby: "standby", Move: "move"}[t]
}

// declarations has the fields of each struct, by its package name and type name.
type declarations map[string][]declaration

// declaration describes some fields of a struct. A name that ends in "()" is a method that lists compactly stored values; see call.
type declaration struct {
	names    string // separated by spaces
	compared Trip
	derived  bool
	as       string // the fields that are compared on the other trips
	reason   string
}

// stored declares replicated fields that all trips carry.
func stored(names string) declaration {
	return declaration{names: names, compared: allTrips}
}

// derived declares fields that follow from the stored ones. Restoring a snapshot must rebuild them exactly.
func derived(names string) declaration {
	return declaration{names: names, compared: Snapshot, derived: true}
}

// local declares fields that may differ between replicas, such as caches. The walk does not enter them.
func local(names string) declaration { return declaration{names: names} }

// notIn says that some copies deliberately lack the stored fields, with everything below them. Call it once for each reason.
// A move uses the standby's copy, but must carry the fields that a standby lacks unless Move is named too.
func (d declaration) notIn(copies Trip, reason string) declaration {
	d.compared, d.reason = d.compared&^(copies&^Snapshot), reason
	return d
}

// readAs says that equal states can encode the stored fields differently, and names the fields that have the decoded values.
func (d declaration) readAs(fields string) declaration {
	d.compared, d.as = 0, fields
	return d
}

// copiedAs says that a backup, a standby and a move carry the stored fields in others.
func (d declaration) copiedAs(fields string) declaration {
	d.compared, d.as = Snapshot, fields
	return d
}

// field is a declared field or method of a struct.
type field struct {
	declaration
	name, fullName string
	index          int // -1 for a method
	typ            reflect.Type
}

// typeName returns a name such as "queue.Queue", without type arguments.
func typeName(t reflect.Type) string {
	name, _, _ := strings.Cut(t.String(), "[")
	return name
}

func declarationsOf(name string) []declaration {
	return slices.Concat(queueGroup[name], metaGroup[name])
}

// match pairs the fields of a struct with their declarations.
func match(t reflect.Type, declared []declaration) (fields []field, err error) {
	has := func(name string) bool {
		return slices.ContainsFunc(fields, func(f field) bool { return f.name == name })
	}
	for _, d := range declared {
		for name := range strings.FieldsSeq(d.names) {
			f := field{declaration: d, name: name, fullName: typeName(t) + "." + name, index: -1}
			if method, ok := strings.CutSuffix(name, "()"); ok {
				if m, ok := reflect.PointerTo(t).MethodByName(method); ok {
					f.typ = m.Type.Out(0)
				}
			} else if s, ok := t.FieldByName(name); ok && len(s.Index) == 1 {
				f.index, f.typ = s.Index[0], s.Type
			}
			if f.typ == nil || has(name) {
				err = errors.Join(err, fmt.Errorf("%s does not exist, or is declared twice; remove or rename it in internal/statefields", f.fullName))
				continue
			}
			fields = append(fields, f)
		}
	}
	for s := range t.Fields() {
		if !has(s.Name) {
			err = errors.Join(err, fmt.Errorf("%s.%s is not declared; add it to internal/statefields as stored (replicated), "+
				"derived (rebuilt from stored fields) or local (may differ between replicas)", typeName(t), s.Name))
		}
	}
	return fields, err
}
