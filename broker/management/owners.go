package management

import "github.com/warrenmq/warren/broker/core"

// Owner is a connection that owns exclusive queues. ID matches topology.Queue.Owner.
type Owner struct {
	ID string `json:"id"`
	ConnectionDetails
}

// DescribeOwner converts a connection to an Owner.
func DescribeOwner(i *core.Info) Owner {
	o := Owner{ID: i.ID, ConnectionDetails: ConnectionDetails{Name: i.Name}}
	o.PeerHost, o.PeerPort = hostPort(i.Peer)
	return o
}
