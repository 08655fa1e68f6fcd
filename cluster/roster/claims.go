package roster

import (
	"context"
	"errors"
	"slices"

	pb "github.com/warrenmq/warren/proto"
)

// container identifies an AMQP 1.0 client.
type container struct{ vhost, id string }

// ClaimContainer reserves a non-empty AMQP 1.0 container ID for one connection. It returns false if the ID is in use on any reachable node.
// Of two concurrent calls, at most one succeeds, and both may fail, because each reserves the ID locally before querying other nodes. On
// success, call release once when the connection closes.
func (r *Roster) ClaimContainer(ctx context.Context, vhost, id string) (release func(), ok bool) {
	key := container{vhost, id}
	if _, claimed := r.containers.LoadOrStore(key, nil); claimed {
		return nil, false
	}
	release = func() { r.containers.Delete(key) }
	replies := queryOthers(ctx, r, func(ctx context.Context, c pb.RosterClient) (*pb.RosterCountReply, error) {
		return c.Count(ctx, &pb.RosterCountRequest{Vhost: vhost, ContainerId: id})
	})
	if slices.ContainsFunc(replies, (*pb.RosterCountReply).GetContainerClaimed) {
		release()
		return nil, false
	}
	return release, true
}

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
