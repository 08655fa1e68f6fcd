package xmpp

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/internal/wait"
)

// The election picks the node that connects to the XMPP server, and needs no consensus. Nodes take turns in rank order. On its turn, a node
// connects unless a reachable peer is already connected. A node without a gateway configuration, or unable to reach the server, skips its
// turn. If two nodes connect anyway, either the server refuses one or the later-ranked node disconnects. The overlap loses no messages,
// because both nodes consume from the same queues.

const (
	electionPoll = 250 * time.Millisecond
	// rankDelay separates the nodes' turns to connect. It lets one node connect and announce its connection before the next node tries.
	rankDelay = 750 * time.Millisecond
	// leaderlessLimit is how long the gateway stays connected while its node has no cluster majority. It outlasts a Raft election.
	leaderlessLimit = 5 * time.Second
)

// Cluster is the gateway's view of the other nodes.
type Cluster interface {
	// Standing reports this node's current state in the gateway election. It is polled, so it must be cheap.
	Standing() Standing
	// Announce tells the other nodes whether this node's gateway is connected.
	Announce(connected bool)
}

// Standing is a node's state in the election that decides which node connects to the XMPP server.
type Standing struct {
	Eligible      bool // the node is neither drained nor stopping
	Majority      bool // the node can reach a majority of the cluster
	Rank          int  // number of reachable nodes ranked before this one
	PeerConnected bool // the gateway of a reachable node is connected
	Outranked     bool // another node's gateway is connected, and that node is ranked before this one
}

// awaitTurn blocks until it is this node's turn to connect or ctx is done.
func (g *Gateway) awaitTurn(ctx context.Context) {
	for vacant := time.Duration(0); ctx.Err() == nil; wait.Sleep(ctx, electionPoll) {
		switch s := g.host.Cluster.Standing(); {
		case !s.Eligible || !s.Majority || s.PeerConnected:
			vacant = 0
		case vacant >= time.Duration(s.Rank)*rankDelay:
			return
		default:
			vacant += electionPoll
		}
	}
}

// awaitResignation blocks until this node must disconnect, and then returns the reason. It returns nil if ctx is done first.
func (g *Gateway) awaitResignation(ctx context.Context) *core.Error {
	for majorityAt := time.Now(); ctx.Err() == nil; wait.Sleep(ctx, electionPoll) {
		switch s := g.host.Cluster.Standing(); {
		case !s.Eligible:
			return &core.Error{Kind: core.Forced, Text: "this node is in maintenance mode or stopping"}
		case s.Outranked:
			return &core.Error{Kind: core.Forced, Text: "the gateway of another node is connected"}
		case s.Majority:
			majorityAt = time.Now()
		case time.Since(majorityAt) > leaderlessLimit:
			return &core.Error{Kind: core.Forced, Text: "this node cannot reach a majority of the cluster"}
		}
	}
	return nil
}
