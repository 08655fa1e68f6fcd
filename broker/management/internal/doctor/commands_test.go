package doctor

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/remedy"
)

var (
	namedCommand = regexp.MustCompile(`warrenctl ([a-z_]+)((?: --[a-z-]+)*)`)
	readOnly     = regexp.MustCompile(`^(list_\w+|\w+_status|doctor|explain_route|find_message)$`)
)

// advisingFindings returns a finding for each text that names a changing command.
func advisingFindings() (found []Finding) {
	report := &health.Report{ObjectStore: &health.ObjectStore{}, Orphans: []health.Orphan{{ID: 7, VHost: "v"}, {ID: 8}}}
	add := func(p health.Pair, f Facts, problems ...health.Problem) {
		f.VHosts = []string{"v"}
		f.Cluster.Health = health.Cluster{Nodes: []health.Node{{NodeFacts: health.NodeFacts{Name: "a", Report: report}}}, Pair: p, Problems: problems}
		found = append(found, Diagnose(&f).Findings...)
	}
	problem := func(kind string, cause health.Cause) health.Problem {
		return health.Problem{Kind: kind, Cause: string(cause), Node: "a"}
	}
	for cause := range remedies {
		add(health.Pair{}, Facts{}, problem(health.NodeNotServing, cause))
	}
	for cause := range pathRemedies {
		add(health.Pair{}, Facts{}, problem(health.DegradedLink, health.Cause(cause)))
	}
	add(health.Pair{}, Facts{}, problem(health.DirectoryMissing, health.MessagesUnavailable), problem(health.ResourceAlarm, health.StandbyLag))
	for _, kind := range []string{
		health.NodeDown, health.NoMetadataMajority, health.NoLeader, health.DirectoryMissing, health.ObjectsNotOwned,
		health.MessagesUnavailable, health.EntriesUnavailable, health.MaxLagSuspended, health.FormerStandbyPromoted,
	} {
		add(health.Pair{Role: "primary", KeepsLosses: true}, Facts{}, problem(kind, ""))
	}
	onlyCopy := health.Group{Majority: health.NoMajority, Replicas: []health.Replica{{ReplicaFacts: health.ReplicaFacts{Node: "a"}}}}
	down := health.Cluster{Groups: []health.Group{onlyCopy}, Problems: []health.Problem{problem(health.NodeDown, "")}}
	down.Meta.Majority = health.UnconfirmedMajority
	found = append(found, Diagnose(&Facts{Cluster: Cluster{Health: down}}).Findings...)
	for cause, role := range map[health.Cause]string{
		"copy_failing": "standby", "switching": "fenced", "fenced": "fenced", "never_served": "fenced", "diverged": "primary", "standby_unreachable": "primary",
	} {
		add(health.Pair{Role: role, Behind: new([]health.QueueBehind), BlockingBehind: true}, Facts{}, problem(health.StandbyNotFollowing, cause))
	}
	paused := history(1, func(uint64) Sample { return Sample{Ready: 3} })
	paused.Paused = true
	add(health.Pair{Blocking: true}, Facts{
		Blocked: []Client{{}}, Queues: []Queue{paused, {Name: "s", Copying: true}}, Overtaken: []Overtaken{{Name: "c"}},
		Consumers: []Consumer{{Refused: rejectsInARow}}, Holders: []*Holder{{HoardedChannels: leakedChannels, IdleConnections: leakedConnections}},
		Refusals: []Refusal{
			{Entry: refusal.Entry{Key: refusal.Key{Reason: refusal.AccessRefused}, Count: 100, Began: time.Minute}},
			{Entry: refusal.Entry{Key: refusal.Key{Reason: refusal.PublisherReplaced}, Count: 100, Began: time.Minute}},
		},
	})
	return append(found, twoReplicasFinding())
}

func TestARemedyHasTheCommandsThatItNames(t *testing.T) {
	var texts []string
	for _, f := range advisingFindings() {
		texts = append(texts, f.Remedy)
		for _, m := range namedCommand.FindAllStringSubmatch(f.Remedy, -1) {
			if !readOnly.MatchString(m[1]) && !slices.ContainsFunc(f.Commands, func(c remedy.Command) bool {
				return c.Args[0] == m[1] && !slices.ContainsFunc(strings.Fields(m[2]), func(flag string) bool { return !slices.Contains(c.Args, flag) })
			}) {
				t.Errorf("%s:%s advises %q, but its commands are %v", f.Kind, f.Cause, m[0], f.Commands)
			}
		}
	}
	// Each such text in the source must have been checked. Notes have no commands.
	files, _ := filepath.Glob("*.go")
	for _, path := range slices.DeleteFunc(files, func(path string) bool { return strings.HasSuffix(path, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if literal, ok := n.(*ast.BasicLit); ok {
				text, _ := strconv.Unquote(literal.Value)
				start, _, _ := strings.Cut(text, "%")
				changes := slices.ContainsFunc(namedCommand.FindAllStringSubmatch(text, -1), func(m []string) bool { return !readOnly.MatchString(m[1]) })
				if changes && !strings.Contains(fmt.Sprint(texts), start) {
					t.Errorf("%s: advisingFindings has no finding with %q", path, text)
				}
			}
			function, ok := n.(*ast.FuncDecl)
			return !ok || !slices.Contains([]string{"flappingNotes", "delayedDeletions"}, function.Name.Name)
		})
	}
}

func TestCommandsGoToTheRightCluster(t *testing.T) {
	for p, want := range map[health.Pair]string{
		{Role: "standby", State: "switching"}:                "[{[switchover --abort]  false lasts}]",
		{Role: "fenced", State: "switching"}:                 "[{[switchover --abort]  true lasts} {[promote --force]  false other_cluster_lost}]",
		{Role: "primary", State: "lagging", NoPoint: true}:   "[{[forget_standby --yes]  false other_cluster_lost}]",
		{Role: "standby", State: "lagging", LagKnown: true}:  "[{[promote --force]  false other_cluster_lost}]",
		{Role: "primary", State: "diverged", LagKnown: true}: "[{[failback --yes]  true lasts} {[forget_standby --yes]  false other_cluster_lost}]",
	} {
		if _, _, r := diagnosePair(p, Facts{}); fmt.Sprint(r.Findings[0].Commands) != want {
			t.Errorf("%+v: got %v, want %s", p, r.Findings[0].Commands, want)
		}
	}
}

// twoReplicasFinding has a group that is meant to have two replicas, and one that lacks its third.
func twoReplicasFinding() Finding {
	c := Cluster{AffectedQueues: map[uint64][]QueueName{7: {{"v", "orders"}, {"v", "audit"}}, 8: {{"v", "other"}}}}
	for _, name := range []string{"a", "b", "c"} {
		c.Health.Nodes = append(c.Health.Nodes, health.Node{NodeFacts: health.NodeFacts{Name: name}, State: health.Serving})
	}
	on := []health.Replica{{ReplicaFacts: health.ReplicaFacts{Node: "a"}}, {ReplicaFacts: health.ReplicaFacts{Node: "c"}}}
	c.Health.Groups = []health.Group{{ID: 7, Wanted: 2, Replicas: on}, {ID: 8, Wanted: 3, Replicas: on}}
	c.Health.Problems = []health.Problem{{Kind: health.NoFailureTolerance, Groups: []uint64{7, 8}}}
	return Diagnose(&Facts{Cluster: c, OnlyHealth: true}).Findings[0]
}

func TestQueuesWithTwoReplicasAreNamed(t *testing.T) {
	f := twoReplicasFinding()
	if want := "[{[add_member --vhost v orders b]  false intended}]"; fmt.Sprint(f.Commands) != want {
		t.Errorf("got %v, want %s", f.Commands, want)
	}
	if want := "These queues have 2 replicas, and need both: 'orders' in vhost 'v', 'audit' in vhost 'v'."; !slices.Contains(f.Evidence, want) {
		t.Errorf("the evidence is %q", f.Evidence)
	}
}

func TestTheStandbyIsBackedUpBeforeItsLastCopyIsGivenUp(t *testing.T) {
	c := health.Cluster{Pair: health.Pair{Role: "primary"}, Problems: []health.Problem{{Kind: health.EntriesUnavailable}}}
	f := Diagnose(&Facts{Cluster: Cluster{Health: c}, OnlyHealth: true}).Findings[0]
	if got := fmt.Sprint(f.Commands); !strings.HasPrefix(got, "[{[backup FILE]  true data_lost} {[give_up_messages --force") {
		t.Errorf("the commands are %s", got)
	}
}

func TestAForcedBootIsAdvisedOnTheBestSurvivor(t *testing.T) {
	for _, c := range []struct {
		name            string
		logs            [3]uint64 // of the nodes a, b and c
		corrupt, cutOff string
		want            string
	}{
		{"the longest log", [3]uint64{9, 8, 8}, "", "", "a"},
		{"the most replicas", [3]uint64{9, 9, 9}, "", "", "b"},
		{"a corrupt meta group replica", [3]uint64{8, 9, 7}, "b", "", "a"},
		{"a node that is cut off", [3]uint64{0, 0, 7}, "", "c", "c"},
		{"no node has joined", [3]uint64{}, "", "", ""},
	} {
		h := health.Cluster{CutOff: c.cutOff, Problems: []health.Problem{{Kind: health.NoMetadataMajority}}, Nodes: []health.Node{{}}}
		if c.cutOff != "" {
			h.Problems = append(h.Problems, health.Problem{Kind: health.NoLeader})
		}
		for i, name := range []string{"a", "b", "c"} {
			h.Nodes = append(h.Nodes, health.Node{NodeFacts: health.NodeFacts{Name: name, Report: &health.Report{MetaIndex: c.logs[i]}}})
			h.Meta.Replicas = append(h.Meta.Replicas, health.Replica{ReplicaFacts: health.ReplicaFacts{Node: name, Corrupt: name == c.corrupt}})
		}
		for _, r := range []health.ReplicaFacts{{Node: "a", Replaced: true}, {Node: "a", Corrupt: true}, {Node: "b"}} {
			h.Groups = append(h.Groups, health.Group{Replicas: []health.Replica{{ReplicaFacts: r}}})
		}
		for _, f := range Diagnose(&Facts{Cluster: Cluster{Health: h}, OnlyHealth: true}).Findings {
			want := "[{[force_standalone_khepri_boot] " + c.want + " false data_lost}]"
			if fmt.Sprint(f.Commands) != want || strings.Contains(f.Remedy, "choose "+c.want) != (c.want != "") {
				t.Errorf("%s: %s has %v and %q, want %s", c.name, f.Kind, f.Commands, f.Remedy, want)
			}
		}
	}
}

// Cluster.commands drops a command whose name is not in the remedy, so rewording a remedy can change this list.
func TestNoRemedyLosesACommand(t *testing.T) {
	var got []string
	for _, f := range advisingFindings() {
		for _, c := range f.Commands {
			got = append(got, f.Kind+":"+f.Cause+" "+strings.Join(c.Args, " "))
		}
	}
	got = slices.Compact(slices.Sorted(slices.Values(got)))
	want, err := os.ReadFile("testdata/commands.txt")
	if text := strings.Join(got, "\n") + "\n"; text != string(want) {
		t.Errorf("the commands differ from testdata/commands.txt (%v):\n%s", err, text)
	}
}
