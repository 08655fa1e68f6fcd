package membership

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// ClaimInterval is how often a node looks for its missing members, and repeats its claims.
	ClaimInterval = time.Second
	// maxClaimed limits Claim.Missing, so that a claim stays about the size of one packet.
	maxClaimed = 8
)

// Missing is a registered member of the cluster to which this node has no connection.
type Missing struct {
	ID   string // ServerID
	Addr string // last known gossip address (ip:port), or ""
}

// A Claim tells a node that a cluster is missing a member with that node's name. The node has a different ServerID, so it has started on an
// empty data directory. The receiver decides whether to rejoin.
type Claim struct {
	To        string   `json:"to"`      // ServerID of the receiver, so that a recorded claim has no effect on a later node
	ClusterID string   `json:"cluster"` // the sender's cluster
	From      string   `json:"from"`    // the sender's name
	Addr      string   `json:"addr"`    // the sender's gossip address
	Missing   []string `json:"missing"` // ServerIDs of the missing members, beginning with the one that has the receiver's name
}

// Replaces reports whether the node with the given ServerID has the name of a missing member, but not that member's data directory.
func (c Claim) Replaces(id string) bool {
	return !slices.Contains(c.Missing, id) &&
		slices.ContainsFunc(c.Missing, func(old string) bool { return security.NodeName(old) == security.NodeName(id) })
}

func encodeClaim(c Claim) ([]byte, error) {
	body, err := json.Marshal(c)
	return append([]byte{messageVersion, claimKind}, body...), err
}

func decodeClaim(body []byte) (c Claim, err error) {
	if err := json.Unmarshal(body, &c); err != nil {
		return c, err
	}
	if len(c.ClusterID) != clusterIDBytes || !printable(c.ClusterID) {
		return c, errors.New("invalid cluster ID")
	}
	address, err := netip.ParseAddrPort(c.Addr)
	if err == nil && !printable(address.Addr().Zone()) {
		err = errors.New("invalid address")
	}
	return c, errors.Join(err, checkName(c.From))
}

// claimer looks for nodes that run under the name of a missing member, and sends them claims. It never joins their gossip, because a
// remembered address may now belong to an unrelated node.
type claimer struct {
	m    *Membership
	list *memberlist.Memberlist
}

// run looks at the last known addresses of the missing members. It also checks the nodes that gossip reports from outside this cluster,
// because a node may return at a new address.
func (c claimer) run(ctx context.Context) {
	var looking sync.WaitGroup
	defer looking.Wait()
	looking.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case outsider := <-c.m.outsiders:
				c.claim(outsider)
			}
		}
	})
	var probing sync.Map // addresses with a probe in progress; an unreachable host must not delay the others
	for wait.On(ctx, tick.Next(ClaimInterval)) {
		for _, member := range c.m.cfg.Missing() {
			if member.Addr == "" {
				continue
			}
			if _, busy := probing.LoadOrStore(member.Addr, nil); !busy {
				looking.Go(func() {
					defer probing.Delete(member.Addr)
					c.lookAt(ctx, member.Addr)
				})
			}
		}
	}
}

// lookAt claims the node at addr, if there is one and it replaces a missing member.
func (c claimer) lookAt(ctx context.Context, addr string) {
	members, err := c.m.probe(ctx, addr) // not a ping, which would carry gossip in both directions
	if err != nil {
		c.m.cfg.Logger.Debug("no node found at the address of a missing member", "address", addr, "error", err)
	}
	for _, member := range members {
		if member.GossipAddr == addr {
			c.claim(member)
		}
	}
}

// claim sends a claim to node if it is outside this cluster and replaces a missing member.
func (c claimer) claim(node Member) {
	self := c.m.table.me()
	claim := Claim{To: node.ID, ClusterID: self.ClusterID, From: self.Name, Addr: self.GossipAddr}
	for _, member := range c.m.cfg.Missing() {
		at := len(claim.Missing)
		if security.NodeName(member.ID) == node.Name {
			at = 0
		}
		claim.Missing = slices.Insert(claim.Missing, at, member.ID)
	}
	if self.ClusterID == "" || node.ClusterID == self.ClusterID || !claim.Replaces(node.ID) || c.runsElsewhere(node) {
		return
	}
	claim.Missing = claim.Missing[:min(len(claim.Missing), maxClaimed)]
	message, err := encodeClaim(claim)
	if err == nil {
		err = c.list.SendToAddress(memberlist.Address{Addr: node.GossipAddr, Name: nodeName(node.ID, node.Epoch)}, message)
	}
	switch {
	case err != nil:
		c.m.log.warn("claim failed "+node.ID, "cannot ask a node with the name of a missing member to rejoin", "node", node.ID, "error", err)
	case node.ClusterID != "": // a node without a cluster usually has seeds, and is about to join by itself
		c.m.log.warn("claim "+node.ID, "a node with the name of a missing member has formed a separate cluster; asking it to rejoin. "+
			"If this warning repeats, see that node's log", "node", node.ID, "address", node.GossipAddr)
	}
}

// runsElsewhere reports whether a live member has node's name and a different address. A member at the same address has exited, although
// gossip may need a few seconds to notice.
func (c claimer) runsElsewhere(node Member) bool {
	return slices.ContainsFunc(c.m.Members(), func(m Member) bool { return m.Alive && m.Name == node.Name && m.GossipAddr != node.GossipAddr })
}
