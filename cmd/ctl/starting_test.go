package ctl

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestANodeWithoutAClusterSaysWhatItWaitsFor(t *testing.T) {
	const awaited = "its cluster to form"
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/self" {
			fmt.Fprintf(w, `{"name":"n1","waiting_for":%q}`, awaited)
			return
		}
		http.Error(w, "the node is starting and waits for "+awaited, http.StatusServiceUnavailable)
	}))
	codes := map[string]int{"doctor": exitFindings, "is_running": 0, "is_booting": 0, "status": exitUnavailable, "cluster_status": exitUnavailable}
	for _, c := range allCommands() {
		want, listed := codes[c.name()]
		if !listed {
			want = exitUnavailable
		}
		isCheck := (c.section == healthChecks || c.section == noEffect) && !c.offline
		if c.name() == "ping" || c.name() == "erlang_cookie_sources" || (!isCheck && !listed) {
			continue
		}
		if r := run(t, dir, append([]string{c.name()}, placeholders(c.minArgs)...)...); r.code != want || !strings.Contains(r.out+r.err, awaited) {
			t.Errorf("%s: exit code %d, want %d; output: %s%s", c.name(), r.code, want, r.out, r.err)
		}
	}
	if r := run(t, dir, "ping"); r.code != 0 {
		t.Errorf("ping: exit code %d: %s", r.code, r.err)
	}
}

func TestRemoveNodeDoesNotTakeAStartingNodeForAnOlderRelease(t *testing.T) {
	const awaited = "a majority of its cluster's nodes"
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/self" {
			fmt.Fprintf(w, `{"name":"n1","waiting_for":%q}`, awaited)
			return
		}
		http.Error(w, `{"reason":"Not Found"}`, http.StatusNotFound)
	}))
	if r := run(t, dir, "remove_node", "n2"); r.code != exitUnavailable || !strings.Contains(r.err, awaited) {
		t.Errorf("exit code %d: %s", r.code, r.err)
	}
}

func TestChecksAndStubsFailWithoutANode(t *testing.T) {
	dir := t.TempDir()
	for _, c := range allCommands() {
		if (c.section != healthChecks && c.section != noEffect) || c.name() == "check_delivery" || c.name() == "erlang_cookie_sources" {
			continue
		}
		if r := run(t, dir, append([]string{c.name()}, placeholders(c.minArgs)...)...); r.code == 0 {
			t.Errorf("%s succeeded: %s", c.name(), r.out)
		}
	}
}

func TestANameCannotAddALineToTheDoctorsReport(t *testing.T) {
	const name = "x\nCRITICAL: forged"
	d := diagnosis{Unknown: []string{name}, Findings: []finding{{
		Summary: name, Evidence: []string{name}, Remedy: name, Publishers: []findingClient{{User: name}}, Consumers: []findingClient{{Connection: name}},
	}}}
	if text := d.text(); strings.Contains(text, "\nCRITICAL") {
		t.Error(text)
	}
}
