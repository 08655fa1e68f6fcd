package peer

import (
	"context"
	"strconv"

	"google.golang.org/grpc/metadata"
)

// Identity identifies this node to its peers.
type Identity struct {
	ServerID  string        // name@incarnation
	Epoch     uint64        // increases with each start on this data directory
	Previous  uint64        // the epoch of the last process that the data directory records; 0 if unknown
	Process   uint64        // random ID that distinguishes processes running on copies of one data directory
	ClusterID func() string // "" until this node belongs to a cluster
}

// Caller is the verified identity of the node that made a call.
type Caller struct {
	ServerID string
	Epoch    uint64
}

type callerKey struct{}

// CallerOf returns the verified caller of the RPC that ctx belongs to.
func CallerOf(ctx context.Context) (Caller, bool) {
	c, ok := ctx.Value(callerKey{}).(Caller)
	return c, ok
}

// Metadata keys sent with every call.
const (
	keyCluster  = "warren-cluster"
	keyNode     = "warren-node"
	keyEpoch    = "warren-epoch"
	keyProcess  = "warren-process"
	keyPrevious = "warren-previous"
	keyTo       = "warren-to"
)

// claim is the unverified identity in a call's metadata.
type claim struct {
	cluster  string
	node     string
	epoch    uint64
	previous uint64 // see Identity.Previous
	process  string
	to       string // ServerID of the intended recipient

	// These fields identify the intended recipient's process. They are zero if the caller does not know the process.
	toEpoch   uint64
	toProcess string
}

func (id *Identity) attach(ctx context.Context, to string) context.Context {
	return metadata.AppendToOutgoingContext(ctx,
		keyCluster, id.ClusterID(),
		keyNode, id.ServerID,
		keyEpoch, strconv.FormatUint(id.Epoch, 10),
		keyPrevious, strconv.FormatUint(id.Previous, 10),
		keyProcess, id.processText(),
		keyTo, to)
}

func (id *Identity) processText() string { return strconv.FormatUint(id.Process, 36) }

// process returns the response metadata that identifies this process.
func (id *Identity) process() metadata.MD {
	return metadata.Pairs(keyNode, id.ServerID, keyEpoch, strconv.FormatUint(id.Epoch, 10))
}

func claimed(ctx context.Context) (claim, bool) {
	md, _ := metadata.FromIncomingContext(ctx)
	one := func(key string) string {
		if v := md.Get(key); len(v) == 1 {
			return v[0]
		}
		return ""
	}
	epoch, err := strconv.ParseUint(one(keyEpoch), 10, 64)
	c := claim{cluster: one(keyCluster), node: one(keyNode), epoch: epoch, process: one(keyProcess), to: one(keyTo)}
	c.previous, _ = strconv.ParseUint(one(keyPrevious), 10, 64) // releases before 0.6.0 send none
	if text := one(keyToEpoch); text != "" && err == nil {
		c.toEpoch, err = strconv.ParseUint(text, 10, 64)
		c.toProcess = one(keyToProcess)
	}
	return c, err == nil && c.node != ""
}
