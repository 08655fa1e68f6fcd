package cluster

import (
	"context"
	"net/http"
	"slices"
	"sync"
)

// NextBinary is the program of this tree that knows one level more than the one under test.
var NextBinary = sync.OnceValues(func() (string, error) { return build("warren-nextlevel", "-tags", "nextlevel") })

// Become has all later starts run another program.
func (n *Node) Become(binary string) {
	n.argv = slices.Clone(n.argv)
	n.argv[0] = binary
}

// Digest sums up the state of a node's replica of a queue group.
type Digest struct {
	ID      uint64 `json:"id"`
	Last    uint64 `json:"last"`
	Level   uint64 `json:"level"`
	Hash    uint64 `json:"hash,string"`
	Batches uint64 `json:"batches"`
}

// Digests asks the node over its socket.
func (n *Node) Digests(ctx context.Context) ([]Digest, error) {
	var list []Digest
	err := n.call(ctx, http.MethodGet, "/digests", "", &list)
	return list, err
}
