package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestBalancerPorts(t *testing.T) {
	for _, c := range []struct{ nodes, ports, streamPorts, want string }{
		{"a ::1", "5672 80=5552", "", "5672 [a:5672 [::1]:5672] false; 80 [a:5552 [::1]:5552] true; "},
		{"a", "5672", "6000=7000", "5672 [a:5672] false; 6000 [a:7000] true; "},
		{"a:1 a:2", "", "6000", "6000 [a:1 a:2] true; "},
		{"a:1", "5672", "6000", "error"},
		{"a:1", "80=5672", "", "error"},
	} {
		list, err := forwardings(strings.Fields(c.nodes), strings.Fields(c.ports), strings.Fields(c.streamPorts))
		got := ""
		for _, f := range list {
			got += fmt.Sprintf("%s %v %v; ", f.port, f.Nodes, f.RoundRobin)
		}
		if err != nil {
			got = "error"
		}
		if got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}
