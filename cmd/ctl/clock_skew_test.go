package ctl

import (
	"strings"
	"testing"
)

func TestClusterStatusShowsClockSkew(t *testing.T) {
	var s clusterStatus
	if text := s.text(); strings.Contains(text, "Clock") {
		t.Errorf("an unknown skew is shown:\n%s", text)
	}
	s.clocks = nodeClocks{"n1": {Skew: 1500}, "n2": {Offset: -1500, Skew: 1499}}
	if text := s.text(); !strings.Contains(text, "Clock skew between nodes: 1.5s (offsets from the cluster time: n1 0s, n2 -1.5s)") {
		t.Errorf("the skew is missing:\n%s", text)
	}
}
