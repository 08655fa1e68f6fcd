package cluster

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// NextBinary builds a Warren binary with support for the next cluster level, one above the maximum of the binary under test.
// The build tag recompiles most of Warren, so optimizations are disabled to save time.
var NextBinary = sync.OnceValues(func() (string, error) {
	return build("warren-nextlevel", "-tags", "grpcnotrace,nextlevel", "-gcflags=github.com/warrenmq/warren/...=-N -l -dwarf=false")
})

// ReleaseDir returns the directory with the executable warren of a release, and with its sources in _source. It builds the release unless
// it is cached.
func ReleaseDir(version string) (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	var stderr strings.Builder
	cmd := exec.Command(filepath.Join(root, "test", "build-release"), version)
	cmd.Stderr = &stderr
	dir, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("build release %s: %w\n%s", version, err, &stderr)
	}
	return strings.TrimSpace(string(dir)), nil
}

// Become makes the node run the given executable from its next start on.
func (n *Node) Become(binary string) {
	n.argv = slices.Clone(n.argv)
	n.argv[0] = binary
}

// Digest summarizes the state of one replica of a queue group.
type Digest struct {
	ID      uint64 `json:"id"`
	Last    uint64 `json:"last"`
	Level   uint64 `json:"level"`
	Hash    uint64 `json:"hash,string"`
	Batches uint64 `json:"batches"`
}

// Digests fetches the node's replica digests over its control socket.
func (n *Node) Digests(ctx context.Context) ([]Digest, error) {
	var list []Digest
	err := n.call(ctx, http.MethodGet, "/digests", "", &list)
	return list, err
}
