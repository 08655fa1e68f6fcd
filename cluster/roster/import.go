package roster

import (
	"context"
	"errors"
	"slices"

	pb "github.com/warrenmq/warren/proto"
)

// importClaim is the claim on the startup import. It is stored and queried like a container ID, in a virtual host that cannot exist.
// Nodes before 0.4.0 never make this claim, and report it as unclaimed.
var importClaim = container{vhost: "", id: "definitions import"}

// ErrImportClaimed means that another node is importing its definitions, or is trying to claim the import.
var ErrImportClaimed = errors.New("another node is importing definitions")

// ClaimImport reserves the startup import of definitions for this node. Of two concurrent calls, at most one succeeds, and both may fail
// with ErrImportClaimed. The peers function lists the other nodes that may be running.
//
// On success, call release once when the import has ended. The result silent lists the peers that did not respond, and may hold a claim.
func (r *Roster) ClaimImport(ctx context.Context, peers func() []string) (release func(), silent []string, err error) {
	if _, claimed := r.containers.LoadOrStore(importClaim, nil); claimed {
		return nil, nil, ErrImportClaimed
	}
	release = func() { r.containers.Delete(importClaim) }
	nodes := peers() // list the nodes only now, so that a node that joins later sees the claim
	replies := queryNodes(ctx, r, nodes, func(ctx context.Context, c pb.RosterClient) (*pb.RosterCountReply, error) {
		return c.Count(ctx, &pb.RosterCountRequest{Vhost: importClaim.vhost, ContainerId: importClaim.id})
	})
	for i, reply := range replies {
		if reply == nil {
			silent = append(silent, nodes[i])
		}
	}
	if slices.ContainsFunc(replies, (*pb.RosterCountReply).GetContainerClaimed) {
		release()
		return nil, silent, ErrImportClaimed
	}
	return release, silent, nil
}
