package operator

import (
	"bytes"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/ctl"
)

// sectionsLeftOut are the sections of warrenctl's help of which no command changes where a cluster keeps its messages.
var sectionsLeftOut = map[string]string{
	"Help": "reads", "Health checks": "reads", "Monitoring and diagnostics": "reads, or resets statistics",
	"Users": "access only", "Permissions": "access only", "Configuration": "settings of one process", "Plugins": "listeners only",
	"Feature flags and deprecated features": "the flags are always enabled",
	"Virtual hosts":                         "an application's definitions; the seam campaign changes them",
	"Queues, exchanges and bindings":        "an application's definitions; the seam campaign changes them",
	"Policies":                              "an application's definitions; the seam campaign changes them",
	"Runtime parameters":                    "shovels and federation; the seam campaign changes them",
	"Messages":                              "acts on messages as a client does",
	"Connections, channels and consumers":   "acts on clients",

	"RabbitMQ commands that are partly supported":   "reads",
	"RabbitMQ commands that succeed but do nothing": "does nothing",
	"RabbitMQ commands that are not supported":      "does nothing",
}

// commandsLeftOut are the commands of the other sections that no operation runs.
var commandsLeftOut = map[string]string{
	"await_startup": "waits", "wait": "waits", "await_online_nodes": "waits", "await_online_quorum_plus_one": "waits",
	"cluster_status": "reads", "discover_peers": "reads", "quorum_status": "reads", "stream_status": "reads", "standby_status": "reads",
	"export_definitions": "reads", "force_gc": "changes no data", "rotate_logs": "changes no data",

	"shutdown":               "is the operation stop, but waits for the end of a real process",
	"force_reset":            "erases a node on purpose, as the operation replace does",
	"join_cluster":           "needs a node without seeds; the operation add joins through seeds",
	"recover_orphaned_queue": "needs the ID from a finding, so the campaign runs it only as advice",
	"restore_streams":        "reads a bucket's manifests with its own client, which cannot reach the simulated store",
	"migrate":                "needs RabbitMQ",
	"finish_stream_copy":     "follows migrate",

	"import_definitions":       "an application's definitions; restore imports them too",
	"add_super_stream":         "an application's definitions",
	"delete_super_stream":      "an application's definitions",
	"activate_stream_consumer": "acts on clients",
	"delete_stream_offset":     "acts on clients",
	"reset_offset":             "acts on clients",
}

var commandLine = regexp.MustCompile(`^   ([a-z][a-z0-9_]*)`)

func TestEveryCommandIsDrawnOrHasAReason(t *testing.T) {
	var help bytes.Buffer
	if code := (&ctl.Tool{Program: "warrenctl", Out: &help, Err: &help}).Run(t.Context(), []string{"help", "all"}); code != 0 {
		t.Fatalf("help exits with %d: %s", code, &help)
	}
	section, listed := "", map[string]bool{}
	for line := range strings.Lines(help.String()) {
		if heading, ok := strings.CutSuffix(line, ":\n"); ok && line[0] != ' ' {
			section, listed[heading] = heading, true
		}
		match := commandLine.FindStringSubmatch(line)
		if match == nil || sectionsLeftOut[section] != "" || strings.HasPrefix(match[1], "list_") {
			continue
		}
		name := match[1]
		if _, drawn := operations[name]; !drawn && commandsLeftOut[name] == "" {
			t.Errorf("the campaign never runs %s, from the section %q; add an operation, or a reason to commandsLeftOut", name, section)
		}
		listed[name] = true
	}
	for _, reasons := range []map[string]string{sectionsLeftOut, commandsLeftOut} {
		for name := range reasons {
			if !listed[name] {
				t.Errorf("%q has a reason, but the help does not list it", name)
			}
		}
	}
}

func TestHistoriesContainEveryOperation(t *testing.T) {
	missing := Kinds()
	for seed := range uint64(100) {
		h := Draw(rand.New(rand.NewPCG(seed, 0)), 30)
		if parsed, err := Parse(h.String()); err != nil || !slices.Equal(parsed, h) || len(h) < 30 {
			t.Fatalf("the history %v is parsed as %v (error: %v)", h, parsed, err)
		}
		missing = slices.DeleteFunc(missing, func(kind string) bool { return slices.ContainsFunc(h, func(op Op) bool { return op.Kind == kind }) })
	}
	if len(missing) > 0 {
		t.Errorf("100 histories lack %v", missing)
	}
}

func TestShrinkKeepsOnlyTheCause(t *testing.T) {
	for seed := range uint64(20) {
		h := Draw(rand.New(rand.NewPCG(seed, 0)), 30)
		for i := range h {
			h[i].Choice = i
		}
		cause := History{h[3], h[17], h[18]}
		fails := func(h History) bool {
			return !slices.ContainsFunc(cause, func(op Op) bool { return !slices.Contains(h, op) })
		}
		if got := Shrink(h, 60, fails); !slices.Equal(got, cause) {
			t.Errorf("seed %d shrinks to %v, want %v", seed, got, cause)
		}
	}
}
