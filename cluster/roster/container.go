package roster

import (
	"context"
	"slices"

	pb "github.com/warrenmq/warren/proto"
)

// container identifies an AMQP 1.0 client.
type container struct{ vhost, id string }

// ClaimContainer reserves a container ID, which must not be empty, for one connection. It returns false if a connection
// on a reachable node has the ID. It claims before it queries, so simultaneous claims may all fail, but cannot both
// succeed. After a success, release is called once, when the connection ends.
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
