package streamplan

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
)

func entry(cluster string, id uint64, vhost, stream string) manifest.Entry {
	return manifest.Entry{Location: manifest.Location{Cluster: cluster, Stream: id}, Manifest: manifest.Manifest{VHost: vhost, Name: stream}}
}

func TestChoose(t *testing.T) {
	corrupt := entry("east", 5, "", "")
	corrupt.Err = errors.New("corrupt")
	entries := []manifest.Entry{entry("east", 1, "/", "a"), entry("east", 2, "/", "a"), entry("east", 3, "/", "b"), entry("west", 4, "v", "a"), corrupt}
	for selection, want := range map[Selection]string{
		{}:                        "--cluster-id: east (4 stream(s)",
		{Target: "east"}:          "ids [4], 0 warnings",
		{VHost: "/"}:              "ids [5 2 3], 1 warnings",
		{VHost: "/", Stream: "b"}: "ids [3], 0 warnings",
		{VHost: "/", Stream: "c"}: "ids [5], 0 warnings",
	} {
		var ids []uint64
		warnings := 0
		chosen, err := selection.Choose(entries, func(string) { warnings++ })
		for _, e := range chosen {
			ids = append(ids, e.Stream)
		}
		if got := fmt.Sprintf("ids %v, %d warnings, error %v", ids, warnings, err); !strings.Contains(got, want) {
			t.Errorf("%+v: %s, want %s", selection, got, want)
		}
	}
	if _, err := (Selection{}).Choose(nil, nil); err == nil {
		t.Error("an empty bucket is not an error")
	}
}

func TestDefinitionsHaveOnlyWhatTheClusterLacks(t *testing.T) {
	m := &manifest.Manifest{VHost: "v", Name: "a.*", Arguments: map[string]any{"x-queue-type": "classic"}, Settings: manifest.Settings{MaxAge: "60s"}}
	var x Existing
	file, err := x.Definitions(m)
	for _, want := range []string{`"vhosts":[{"name":"v"}]`, `"pattern":"^a\\.\\*$"`, `"definition":{"max-age":"60s"}`, `"x-queue-type":"stream"`} {
		if err != nil || !strings.Contains(string(file), want) {
			t.Errorf("%s (error: %v) lacks %s", file, err, want)
		}
	}
	x.AddVHost("v")
	x.Queues = []name{{"v", "a.*"}}
	if file, err = x.Definitions(m); err != nil || string(file) != "{}" {
		t.Errorf("an existing stream gets %s (error: %v)", file, err)
	}
}

func TestLongNamesGetDifferentPolicies(t *testing.T) {
	long := strings.Repeat("\U0001F407", 60)
	if a, b := policyName(long+"a"), policyName(long+"b"); a == b || len(a) > 255 || len(policyName(long)) > 255 {
		t.Errorf("the policies are %q and %q", a, b)
	}
}

func TestOnlyAStricterLimitIsALoss(t *testing.T) {
	now := time.Now()
	messages := &manifest.Report{BodyBytes: 1000, Oldest: now.Add(-48 * time.Hour)}
	limited := manifest.Settings{MaxAge: "86400s", MaxBytes: new(int64(900))}
	hours := func(n int64) queue.Settings { return queue.Settings{MaxAge: queue.Limit{Set: true, N: n * 3600_000}} }
	bytes := func(n int64) queue.Settings { return queue.Settings{MaxLengthBytes: queue.Limit{Set: true, N: n}} }
	for _, test := range []struct {
		name   string
		former manifest.Settings
		target queue.Settings
		lost   bool
	}{
		{"no limit", limited, queue.Settings{}, false},
		{"the same age", limited, hours(24), false},
		{"the same size", limited, bytes(900), false},
		{"a lower age", limited, hours(23), true},
		{"a lower size", limited, bytes(899), true},
		{"a new age", manifest.Settings{}, hours(24), true},
		{"a new size", manifest.Settings{}, bytes(999), true},
		{"a new age that no message has reached", manifest.Settings{}, hours(50), false},
		{"a new size that all messages fit", manifest.Settings{}, bytes(1000), false},
	} {
		if loss := Loss(test.former, test.target, messages, now); (loss != "") != test.lost {
			t.Errorf("%s: the loss is %q", test.name, loss)
		}
	}
}
