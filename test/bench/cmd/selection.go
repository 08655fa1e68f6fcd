package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/test/bench"
)

// The groups that -workloads accepts in addition to the names of bench.AllWorkloads.
const (
	groupSteady     = "steady"
	groupPatterns   = "patterns"
	groupStreams    = "streams"
	groupManyQueues = "many-queues"
)

func groupOf(w bench.Workload) string {
	switch w.Kind {
	case bench.Pattern:
		return groupPatterns
	case bench.Stream:
		return groupStreams
	case bench.ManyQueues, bench.ScaleOut:
		return groupManyQueues
	}
	return groupSteady
}

// candidates returns the workloads that the flags select from.
func candidates(o options) []bench.Workload {
	switch {
	case o.protocols:
		return bench.ProtocolWorkloads(o.duration)
	case o.features:
		return bench.FeatureWorkloads(o.duration)
	case o.disruptions:
		return bench.DisruptionWorkloads(o.duration)
	case o.streams:
		return inGroup(groupStreams)
	case o.workloads == "":
		return bench.DefaultWorkloads(o.duration)
	}
	return bench.AllWorkloads(o.duration)
}

func selectWorkloads(o options) ([]bench.Workload, error) {
	all := candidates(o)
	known, threeNodes := names(all), strconv.Itoa(bench.Nodes)
	if o.mode() == bench.ModeTable && o.workloads != "" {
		known = append(known, groupSteady, groupPatterns, groupStreams, groupManyQueues)
		o.profiles, o.nodes, o.clients = cmp.Or(o.profiles, bench.Local.Profile()), cmp.Or(o.nodes, threeNodes), cmp.Or(o.clients, "1")
	}
	if o.disruptions {
		o.profiles = cmp.Or(o.profiles, bench.Local.Profile())
	}
	var counts []string
	for _, n := range bench.ClientCounts() {
		counts = append(counts, strconv.Itoa(n))
	}
	selected, errWorkloads := selection("-workloads", o.workloads, known)
	profiles, errProfiles := selection("-profiles", o.profiles, []string{bench.Local.Profile(), bench.Cloud.Profile()})
	sizes, errNodes := selection("-nodes", o.nodes, []string{threeNodes, "1"})
	counts, errClients := selection("-clients", o.clients, counts)
	if err := errors.Join(errWorkloads, errProfiles, errNodes, errClients); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(w bench.Workload) bool {
		return (!slices.Contains(selected, w.Name) && !slices.Contains(selected, groupOf(w))) ||
			!slices.Contains(profiles, w.Setup.Profile()) || !slices.Contains(sizes, strconv.Itoa(w.Setup.Nodes())) ||
			(w.Kind == bench.Pattern && !slices.Contains(counts, strconv.Itoa(w.Clients)))
	}), nil
}

func selectBrokers(o options) ([]string, error) {
	if o.features {
		return []string{bench.IDWarren}, nil
	}
	known := slices.DeleteFunc(bench.BrokerIDs(), func(id string) bool {
		return o.curves && (id == bench.IDClassic || id == bench.IDFloor || bench.IsWarrenVariant(id))
	})
	if o.protocols || o.streams || o.disruptions {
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

func inGroup(group string) []bench.Workload {
	return slices.DeleteFunc(bench.AllWorkloads(0), func(w bench.Workload) bool { return groupOf(w) != group })
}

func namesInGroup(group string) []string { return names(inGroup(group)) }
