// Package streamplan decides which streams of a bucket restore_streams restores and which definitions they need, and describes the outcome.
package streamplan

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/internal/objectstore/manifest"
)

// policyPriority is below the priorities that operators use, so that their own policies win.
const policyPriority = -1000

// Selection narrows the streams of a bucket. An empty field selects all.
type Selection struct {
	Cluster, VHost, Stream string
	// Target is the ID of the cluster that is being restored. It may share the prefix, and then writes its own manifests during the restore.
	Target string
}

// Choose returns the selected streams by name, which must belong to one cluster. It includes the streams without a valid manifest, unless a
// stream was named and found. Of two streams with one name, it chooses the later one. The other was deleted, but its objects were left.
func (s Selection) Choose(entries []manifest.Entry, warn func(string)) ([]manifest.Entry, error) {
	entries = slices.DeleteFunc(slices.Clone(entries), func(e manifest.Entry) bool {
		own := e.Cluster == s.Target && s.Cluster == ""
		return own || (e.Err == nil && (cmp.Or(s.VHost, e.VHost) != e.VHost || cmp.Or(s.Stream, e.Name) != e.Name))
	})
	if s.Stream != "" && slices.ContainsFunc(entries, func(e manifest.Entry) bool { return e.Err == nil }) {
		entries = slices.DeleteFunc(entries, func(e manifest.Entry) bool { return e.Err != nil })
	}
	if len(entries) == 0 {
		return nil, errors.New("the bucket has no manifest of such a stream in another cluster; check that the URL is the lost cluster's object_store. " +
			"A cluster writes manifests from version 0.5.0")
	}
	if clusters := describeClusters(entries); len(clusters) > 1 {
		return nil, fmt.Errorf("the bucket has the streams of several clusters; choose one with --cluster-id: %s", strings.Join(clusters, ", "))
	}
	slices.SortFunc(entries, func(x, y manifest.Entry) int {
		return cmp.Or(cmp.Compare(x.VHost, y.VHost), cmp.Compare(x.Name, y.Name), cmp.Compare(y.Stream, x.Stream))
	})
	var chosen []manifest.Entry
	for i, e := range entries {
		if i > 0 && e.Err == nil && e.VHost == entries[i-1].VHost && e.Name == entries[i-1].Name {
			warn(fmt.Sprintf("%s is ignored, because stream %q in virtual host %q was declared again later", e.Key(), e.Name, e.VHost))
		} else {
			chosen = append(chosen, e)
		}
	}
	return chosen, nil
}

func describeClusters(entries []manifest.Entry) (texts []string) {
	streams, written := make(map[string]int), make(map[string]time.Time)
	for _, e := range entries {
		if streams[e.Cluster]++; e.Written.After(written[e.Cluster]) {
			written[e.Cluster] = e.Written
		}
	}
	for _, id := range slices.Sorted(maps.Keys(streams)) {
		texts = append(texts, fmt.Sprintf("%s (%d stream(s), last changed at %s)", id, streams[id], written[id].UTC().Format(time.RFC3339)))
	}
	return texts
}

// Existing is the part of a cluster's definitions file that decides what a stream needs.
type Existing struct {
	VHosts []name `json:"vhosts"`
	Queues []name `json:"queues"`
}

type name struct {
	VHost string `json:"vhost,omitempty"`
	Name  string `json:"name"`
}

// AddVHost records that a restore has created a virtual host.
func (x *Existing) AddVHost(vhost string) {
	if !slices.Contains(x.VHosts, name{Name: vhost}) {
		x.VHosts = append(x.VHosts, name{Name: vhost})
	}
}

// Definitions returns a definitions file with what the cluster lacks for a stream. It leaves an existing stream as it is. The policy is
// built from the stream's limits, so a manifest cannot affect another queue.
func (x *Existing) Definitions(m *manifest.Manifest) ([]byte, error) {
	file := make(map[string][]any)
	if !slices.Contains(x.VHosts, name{Name: m.VHost}) {
		file["vhosts"] = []any{name{Name: m.VHost}}
	}
	if slices.Contains(x.Queues, name{m.VHost, m.Name}) {
		return json.Marshal(file)
	}
	arguments := make(map[string]any)
	maps.Copy(arguments, m.Arguments)
	arguments["x-queue-type"] = "stream"
	file["queues"] = []any{map[string]any{"vhost": m.VHost, "name": m.Name, "type": "stream", "durable": true, "auto_delete": false, "arguments": arguments}}
	if m.Settings != (manifest.Settings{}) {
		file["policies"] = []any{map[string]any{
			"vhost": m.VHost, "name": policyName(m.Name), "pattern": "^" + regexp.QuoteMeta(m.Name) + "$",
			"apply-to": "streams", "priority": policyPriority, "definition": m.Settings,
		}}
	}
	return json.Marshal(file)
}

// policyName returns a different name for each stream, of at most 255 bytes.
func policyName(stream string) string {
	if utf8.RuneCountInString(stream) <= 60 {
		return "restored-" + stream
	}
	digest := sha256.Sum256([]byte(stream))
	return fmt.Sprintf("restored-%.56s-%x", stream, digest[:8])
}
