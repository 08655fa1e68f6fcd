package management

import "github.com/warrenmq/warren/broker/core"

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
