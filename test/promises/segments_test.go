//go:build system

package promises

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/warrenmq/warren/test/cluster"
)

// This file checks that the streams of the test data really have segment files.

func segmentFiles(t *testing.T, n *cluster.Node) []string {
	files, err := filepath.Glob(filepath.Join(n.Dir, "log", "streams", "*.stream"))
	check(t, err)
	return files
}

func segmentHeader(format byte) []byte { return append([]byte("WSF"), format) }

// requireSegmentFormat checks the version in the header of every segment file.
func requireSegmentFormat(t *testing.T, n *cluster.Node, format byte) {
	files := segmentFiles(t, n)
	if len(files) == 0 {
		t.Fatalf("%s has no segment files", n.Name)
	}
	for _, file := range files {
		content, err := os.ReadFile(file)
		check(t, err)
		if want := segmentHeader(format); !bytes.HasPrefix(content, want) {
			t.Fatalf("%s starts with %.4q, want %q", file, content, want)
		}
	}
}

// awaitSegment waits until the state of a stream refers to a segment file.
func (f features) awaitSegment(stream string) {
	f.t.Helper()
	eventually(f.t, func() error {
		if segments, _ := object(f.api("GET /queues/@/" + stream))["segments"].(float64); segments == 0 {
			return fmt.Errorf("stream %s in %s has no segment file", stream, f.vhost)
		}
		return nil
	})
}

// verifySegmentFiles checks that the node serves the first entries of archivedStream from a file.
func (f features) verifySegmentFiles() {
	f.awaitSegment(archivedStream.name)
	f.awaitSegment("copied")
	before := f.segmentBytesRead()
	c := f.connectStream()
	defer c.conn.Close()
	c.expectEntries(archivedStream.name, f.streamEntries(archivedStream))
	if read := f.segmentBytesRead() - before; read < float64(2*archivedStream.padding) {
		f.t.Errorf("%s read %v bytes from segment files, want at least %d", f.node.Name, read, 2*archivedStream.padding)
	}
}

var segmentReadMetric = regexp.MustCompile(`(?m)^warren_stream_segment_read_bytes_total (\S+)$`)

func (f features) segmentBytesRead() float64 {
	_, body := request(f.t, f.node.Metrics, "GET", "/metrics", "")
	m := segmentReadMetric.FindSubmatch(body)
	if m == nil {
		f.t.Fatalf("no metric of %s matches %v", f.node.Name, segmentReadMetric)
	}
	read, err := strconv.ParseFloat(string(m[1]), 64)
	check(f.t, err)
	return read
}
