package roster

import (
	"context"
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
