package management

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/topology"
)

// Owner is a connection that exclusive queues belong to, by the id that they have of it.
type Owner struct {
	ID string `json:"id"`
	ConnectionDetails
}

// DescribeOwner makes an Owner of what a node knows of a connection.
func DescribeOwner(i *core.Info) Owner {
	o := Owner{ID: i.ID, ConnectionDetails: ConnectionDetails{Name: i.Name}}
	o.PeerHost, o.PeerPort = hostPort(i.Peer)
	return o
}

// owners are connections by their ids; nobody is asked about none.
func (s *Server) owners(ctx context.Context, ids []string) map[string]*ConnectionDetails {
	if len(ids) == 0 {
		return nil
	}
	owners := make(map[string]*ConnectionDetails, len(ids))
	for _, o := range nodequery.Collect[Owner](ctx, s.nodeClient(), nodequery.Request{Kind: nodequery.Owners, Owners: ids}) {
		owners[o.ID] = &o.ConnectionDetails
	}
	return owners
}

// addOwners says of exclusive queues whose they are.
func (s *Server) addOwners(ctx context.Context, list []queueJSON, queues []topology.Queue) {
	var ids []string
	for i := range queues {
		if queues[i].Owner != "" {
			ids = append(ids, queues[i].Owner)
		}
	}
	owners := s.owners(ctx, ids)
	for i := range queues {
		list[i].Owner = owners[queues[i].Owner]
	}
}
