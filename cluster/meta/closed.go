package meta

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	pb "github.com/warrenmq/warren/proto"
)

// errClosed is the kind of a closed cluster's refusals. It reaches AMQP clients as 406, and HTTP clients as 409.
var errClosed = fmt.Errorf("%w: %w", topology.ErrPreconditionFailed, standby.ErrConflict)

// closedError returns the refusal of a closed cluster, or nil if the cluster is open.
func closedError(p *pair.State) error {
	if !p.Closed {
		return nil
	}
	peer := fmt.Sprintf("'%s'", cmp.Or(p.Peer.Name, p.Peer.ClusterID))
	if len(p.Peer.URLs) > 0 {
		peer += " at " + strings.Join(p.Peer.URLs, ", ")
	}
	text := "this cluster is becoming the primary and accepts no changes yet; try again in a few seconds"
	switch p.Role {
	case pair.Standby:
		text = "this cluster is a standby and accepts no changes; make the change on the primary, " + peer
	case pair.Fenced:
		text = "this cluster is fenced and accepts no changes; make the change on the new primary, " + peer
	}
	return &topology.Error{Kind: errClosed, Text: standby.Printable(text)}
}

// checkRole returns an error if the cluster's role in its pair does not allow a command. Nodes and groups can be administered in any role.
func (s *state) checkRole(c *pb.MetaCommand) error {
	if epoch := c.GetFollowerEpoch(); epoch != 0 || c.GetMirror() != nil {
		if s.pair.Role != pair.Standby || s.pair.Epoch != epoch {
			return pair.ErrChanged
		}
		return nil
	}
	if !s.pair.Closed {
		return nil
	}
	allowed := true
	switch body := c.GetBody().(type) {
	case *pb.MetaCommand_Topology:
		allowed = s.keepsCopiedDefinitions(body.Topology)
	case *pb.MetaCommand_Mqtt, *pb.MetaCommand_Workers:
		allowed = !s.pair.Frozen
	default:
		if user, ok := changedUser(c); ok {
			allowed = s.pair.IsLocalUser(user)
		}
	}
	if allowed {
		return nil
	}
	return s.topology.Closed()
}

// proposeUnlessFrozen is like propose, for a command that a frozen cluster refuses. It keeps the caller's retries out of the log.
func (pr *proposer) proposeUnlessFrozen(ctx context.Context, c *pb.MetaCommand) outcome {
	if p := pr.fsm.pair.Load(); p != nil && p.Frozen {
		return outcome{err: closedError(p)}
	}
	return pr.propose(ctx, c)
}

// keepsCopiedDefinitions reports whether a topology command changes nothing, ends a move, or only deletes queues that are not replicated.
func (s *state) keepsCopiedDefinitions(encoded []byte) bool {
	c, err := topology.DecodeCommand(encoded)
	if err != nil {
		return false
	}
	switch c := c.(type) {
	case topology.DeleteOwned, topology.DropTransient, topology.EndMove:
		return true
	case topology.DeleteQueue:
		if q := s.topology.Queue(c.VHost, c.Name); q != nil && q.Group == 0 {
			return true
		}
	}
	return s.topology.ChangesNothing(c)
}

// changedUser returns the user whose account, permissions or limits a command changes. It returns false for any other command.
func changedUser(c *pb.MetaCommand) (string, bool) {
	switch body := c.GetBody().(type) {
	case *pb.MetaCommand_PutUser:
		return body.PutUser.GetName(), true
	case *pb.MetaCommand_DeleteUser:
		return body.DeleteUser, true
	case *pb.MetaCommand_PutPermission:
		return body.PutPermission.GetUser(), true
	case *pb.MetaCommand_DeletePermission:
		return body.DeletePermission.GetUser(), true
	case *pb.MetaCommand_PutTopicPermission:
		return body.PutTopicPermission.GetUser(), true
	case *pb.MetaCommand_DeleteTopicPermission:
		return body.DeleteTopicPermission.GetUser(), true
	case *pb.MetaCommand_SetUserLimits:
		return body.SetUserLimits.GetUser(), true
	}
	return "", false
}
