package health

import (
	"strings"
	"testing"
	"time"
)

// tiered returns the facts of a healthy cluster of four nodes, of which three hold a tiered stream.
func tiered() *Facts {
	f := intact(4)
	for i := range f.Nodes {
		f.Nodes[i].Report.ObjectStore = &ObjectStore{URL: "s3://b/p", Checked: true}
	}
	f.Groups[0].Tiering = Tiering{Streams: 1, Offloaded: 5}
	return f
}

func TestFaultsOfTieringLeaveNodesReadyAndRestartable(t *testing.T) {
	store := func(f *Facts, node int) *ObjectStore { return f.Nodes[node].Report.ObjectStore }
	remove := func(f *Facts, node int) { f.Nodes[node].Report.ObjectStore = nil }
	wait := func(f *Facts, d time.Duration) {
		f.Groups[0].Tiering.WaitingBytes, f.Groups[0].Tiering.WaitingFor = 1, d
	}
	keep := func(f *Facts, node int) { f.Groups[0].Replicas[node].KeptFiles = 2 }
	for name, tc := range map[string]struct {
		fault          func(*Facts)
		verdict        State
		problems, node string
	}{
		"none":                {func(*Facts) {}, Healthy, "", ""},
		"unchecked":           {func(f *Facts) { store(f, 1).Checked = false }, Unknown, "", ""},
		"unlisted":            {func(f *Facts) { f.Groups[0].Tiering = Tiering{Unlisted: true} }, Unknown, "", ""},
		"failing":             {func(f *Facts) { store(f, 1).Cause = "denied" }, Degraded, "object_store_failing:denied", "n2"},
		"failing, and unused": {func(f *Facts) { store(f, 3).Cause = "full" }, Degraded, "object_store_failing:full", "n4"},
		"failing, with its effects": {
			func(f *Facts) { store(f, 0).Cause = "slow"; wait(f, time.Hour); keep(f, 0) }, Degraded, "object_store_failing:slow", "n1",
		},
		"no store":             {func(f *Facts) { remove(f, 2); keep(f, 2) }, Degraded, "object_store_not_configured", "n3"},
		"no store, no replica": {func(f *Facts) { remove(f, 3) }, Healthy, "", ""},
		"no store, no policy":  {func(f *Facts) { remove(f, 2); f.Groups[0].Tiering.Streams = 0 }, Degraded, "object_store_not_configured", "n3"},
		"no store, no objects": {func(f *Facts) { remove(f, 2); f.Groups[0].Tiering.Offloaded = 0 }, Degraded, "object_store_not_configured", "n3"},
		"no store, no tiering": {func(f *Facts) { remove(f, 2); f.Groups[0].Tiering = Tiering{} }, Healthy, "", ""},
		"older release":        {func(f *Facts) { f.Nodes[2].Report = &Report{Partial: true} }, Unknown, "", ""},
		"another bucket":       {func(f *Facts) { store(f, 1).URL = "s3://c/p" }, Degraded, "object_stores_differ", ""},
		"uploading":            {func(f *Facts) { wait(f, MaxUploadDelay) }, Healthy, "", ""},
		"overdue":              {func(f *Facts) { wait(f, MaxUploadDelay+1) }, Degraded, "uploads_overdue", "n1"},
		"another endpoint":     {func(f *Facts) { keep(f, 1) }, Degraded, "objects_not_visible", "n2"},
		"orphans":              {func(f *Facts) { f.Groups[0].Tiering.Orphans, f.Groups[0].Tiering.FormerCluster = 1, 1 }, Healthy, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := tiered()
			tc.fault(f)
			c := Assess(f)
			if c.Verdict() != tc.verdict || kinds(c) != tc.problems || (tc.problems != "" && c.Problems[0].Node != tc.node) {
				t.Errorf("%s with the problems %+v", c.Verdict(), c.Problems)
			}
			for _, n := range c.Nodes {
				if n.Report.Unready().Cause != "" || c.Needs(&c.Groups[0], n.Name) || c.Groups[0].Awaits(n.Name) || c.Tolerance.Failures != 1 {
					t.Errorf("%s is unready or cannot restart: %+v", n.Name, c.Groups[0])
				}
			}
		})
	}
}

func TestAnUnavailableObjectIsNamed(t *testing.T) {
	f := tiered()
	f.Groups[0].Unavailable = []UnavailableFile{{VHost: "v", Stream: "s", File: "f.stream", Object: "s3://b/p/f.stream", Condition: FileAbsent}}
	if reasons := Assess(f).Reasons(); len(reasons) != 1 || !strings.Contains(reasons[0], "in the object s3://b/p/f.stream") {
		t.Errorf("the reasons are %q", reasons)
	}
}
