package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/test/bench"
)

// The groups that -workloads accepts in addition to the names of bench.TableWorkloads.
const (
	groupSteady   = "steady"
	groupPatterns = "patterns"
)

func selectWorkloads(o options, all []bench.Workload) ([]bench.Workload, error) {
	known := names(all)
	if o.mode() == bench.ModeTable {
		known = append(known, groupSteady, groupPatterns)
	}
	selected, err := selection("-workloads", o.workloads, known)
	if err != nil {
		return nil, err
	}
	var counts []string
	for _, n := range bench.ClientCounts() {
		counts = append(counts, strconv.Itoa(n))
	}
	if counts, err = selection("-clients", o.clients, counts); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(w bench.Workload) bool {
		group := groupSteady
		if w.Kind == bench.Pattern {
			if group = groupPatterns; !slices.Contains(counts, strconv.Itoa(w.Clients)) {
				return true
			}
		}
		return !slices.Contains(selected, w.Name) && !slices.Contains(selected, group)
	}), nil
}

func selectSetups(o options) ([]bench.Setup, error) {
	if o.mode() != bench.ModeTable && !o.streams {
		return []bench.Setup{bench.Local}, nil
	}
	profiles, err := selection("-profiles", o.profiles, []string{bench.Local.Profile(), bench.Cloud.Profile()})
	if err != nil {
		return nil, err
	}
	if o.streams {
		profiles = []string{bench.Local.Profile()}
	}
	sizes, err := selection("-nodes", o.nodes, []string{strconv.Itoa(bench.Nodes), "1"})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(bench.Setups(), func(s bench.Setup) bool {
		return !slices.Contains(profiles, s.Profile()) || !slices.Contains(sizes, strconv.Itoa(s.Nodes()))
	}), nil
}

func selectBrokers(o options) ([]string, error) {
	if o.features {
		return []string{bench.IDWarren}, nil
	}
	known := slices.DeleteFunc(bench.BrokerIDs(), func(id string) bool { return o.curves && id == bench.IDClassic })
	if o.protocols || o.streams {
		known = []string{bench.IDRabbitMQ, bench.IDBefore, bench.IDWarren}
	}
	ids, err := selection("-brokers", o.brokers, known)
	if err != nil {
		return nil, err
	}
	selected := slices.Contains(ids, bench.IDBefore)
	switch {
	case o.brokers == "":
		return slices.DeleteFunc(ids, func(id string) bool {
			return (id == bench.IDBefore && o.before == "") || (id == bench.IDNATS && o.curves)
		}), nil
	case o.before == "" && selected:
		return nil, errors.New("-brokers includes before; name that build with -before")
	case o.before != "" && !selected:
		return nil, errors.New("-before is set; add before to -brokers")
	}
	return ids, nil
}

// selection returns the names selected by a comma-separated list. An empty list selects all known names.
func selection(flagName, list string, known []string) ([]string, error) {
	if list == "" {
		return slices.Clone(known), nil
	}
	chosen := strings.Split(list, ",")
	for _, name := range chosen {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("%s contains the unknown name %q; choose from %s", flagName, name, strings.Join(known, ", "))
		}
	}
	return slices.DeleteFunc(slices.Clone(known), func(name string) bool { return !slices.Contains(chosen, name) }), nil
}

func names(workloads []bench.Workload) (names []string) {
	for _, w := range workloads {
		if !slices.Contains(names, w.Name) {
			names = append(names, w.Name)
		}
	}
	return names
}

func patternNames() []string {
	return names(slices.DeleteFunc(bench.TableWorkloads(0), func(w bench.Workload) bool { return w.Kind != bench.Pattern }))
}
