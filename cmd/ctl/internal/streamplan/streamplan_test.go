package streamplan

import (
	"errors"
	"fmt"
	"strings"
	"testing"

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
