// Package roster provides a cluster-wide view of client connections. Each node counts, lists and closes its own connections, and queries
// the other live nodes on demand.
//
// Nothing is replicated. A new connection triggers queries to other nodes only if a connection limit is set. Only reachable nodes count
// toward a limit, so each side of a partition enforces the limit separately.
//
// The package also carries the management API's other cluster-wide queries, as opaque requests and responses. It lets a starting
// node claim the import of definitions in the same way as a connection claims a container ID.
package roster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/unresponsive"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
	pb "github.com/warrenmq/warren/proto"
)

// queryTimeout is the timeout for a query to another node. A node that times out is omitted from the result.
const queryTimeout = 2 * time.Second

// Conns are the connections to other nodes.
type Conns interface {
	Conn(serverID string) (*grpc.ClientConn, error)
}

// Local gives access to this node and its clients.
type Local interface {
	// Close closes the named connection and reports whether it existed.
	Close(name, reason string) bool
	// Channels counts the open channels of a user.
	Channels(user string) int
	// Answer handles an administrative query from another node.
	Answer(ctx context.Context, question []byte) []byte
	// Maintain turns the node's maintenance mode on or off.
	Maintain(ctx context.Context, drained bool) error
}

// Limits provides this node's view of the vhost and user limits.
type Limits interface {
	VHostConnections(vhost string) (limit int64, set bool)
	UserConnections(user string) (limit int64, set bool)
}

// Config configures a Roster.
type Config struct {
	Conns  Conns
	Others func() []string // ServerIDs of the other live nodes
	Limits Limits
	Local  Local
	Logger *slog.Logger // default slog.Default()
	// Yield closes the local MQTT connection with the given client ID, because that client has connected to another node, and waits for the
	// close. If the local connection has the higher rank, it stays open and Yield returns false. Yield may be nil without MQTT.
	Yield func(ctx context.Context, vhost, clientID string, rank uint64) bool
	// AwaitRouted serves another node's Roster.AwaitRouted. It returns false if it times out. Nil means no MQTT connections.
	AwaitRouted func(ctx context.Context, vhost string, filters []string, minAge time.Duration) bool
}

// Roster counts this node's connections and queries the rosters of the other nodes.
type Roster struct {
	pb.UnimplementedRosterServer
	cfg Config

	mu     sync.Mutex
	vhosts map[string]int // admitted connections by vhost
	users  map[string]int

	containers sync.Map // AMQP 1.0 container IDs claimed by this node's connections, and importClaim
}

// New makes a Roster.
func New(cfg Config) (*Roster, error) {
	if cfg.Conns == nil || cfg.Others == nil || cfg.Limits == nil || cfg.Local == nil {
		return nil, errors.New("roster: Conns, Others, Limits and Local are required")
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	return &Roster{cfg: cfg, vhosts: make(map[string]int), users: make(map[string]int)}, nil
}

// Register adds the service to a gRPC server.
func (r *Roster) Register(s grpc.ServiceRegistrar) { pb.RegisterRosterServer(s, r) }

// Admit checks a new connection against the vhost and user connection limits. On refusal it returns an auth.ErrNotAllowed error with
// RabbitMQ's text. Concurrent logins never exceed a limit, but may all be refused, because each is counted locally before other nodes are
// queried. Call release once, when the connection closes.
func (r *Roster) Admit(ctx context.Context, vhost, user string) (release func(), err error) {
	r.count(vhost, user, 1)
	release = func() { r.count(vhost, user, -1) }
	if limit, set := r.cfg.Limits.VHostConnections(vhost); set && r.exceeds(ctx, limit, vhost, "") {
		release()
		return nil, refused("access to vhost '%s' refused for user '%s': connection limit (%d) is reached", vhost, user, limit)
	}
	if limit, set := r.cfg.Limits.UserConnections(user); set && r.exceeds(ctx, limit, "", user) {
		release()
		return nil, refused("connection refused for user '%s': user connection limit (%d) is reached", user, limit)
	}
	return release, nil
}

func refused(format string, args ...any) error {
	return errcode.ConnectionLimit.Wrap(&auth.Error{Kind: auth.ErrNotAllowed, Text: fmt.Sprintf(format, args...)})
}

func (r *Roster) count(vhost, user string, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	xmaps.Add(&r.vhosts, vhost, n)
	xmaps.Add(&r.users, user, n)
}

// exceeds reports whether the cluster-wide connection count of a vhost or user exceeds limit.
func (r *Roster) exceeds(ctx context.Context, limit int64, vhost, user string) bool {
	connections, _ := r.own(vhost, user)
	if int64(connections) > limit {
		return true
	}
	for _, c := range r.counts(ctx, vhost, user) {
		connections += int(c.GetConnections())
	}
	return int64(connections) > limit
}

// own returns a user's connection and channel counts on this node or, if user is empty, the vhost's connection count.
func (r *Roster) own(vhost, user string) (connections, channels int) {
	r.mu.Lock()
	connections = r.users[user]
	if user == "" {
		connections = r.vhosts[vhost]
	}
	r.mu.Unlock()
	if user != "" {
		channels = r.cfg.Local.Channels(user)
	}
	return connections, channels
}

// ChannelsElsewhere counts the open channels of a user on the other nodes.
func (r *Roster) ChannelsElsewhere(ctx context.Context, user string) (channels int) {
	for _, c := range r.counts(ctx, "", user) {
		channels += int(c.GetChannels())
	}
	return channels
}

func (r *Roster) counts(ctx context.Context, vhost, user string) []*pb.RosterCountReply {
	return queryOthers(ctx, r, func(ctx context.Context, c pb.RosterClient) (*pb.RosterCountReply, error) {
		return c.Count(ctx, &pb.RosterCountRequest{Vhost: vhost, User: user})
	})
}

// CloseConnection closes the named connection, on whichever node it is. It returns false if no responding node has the connection.
func (r *Roster) CloseConnection(ctx context.Context, name, reason string) bool {
	if r.cfg.Local.Close(name, reason) {
		return true
	}
	replies := queryOthers(ctx, r, func(ctx context.Context, c pb.RosterClient) (*pb.RosterCloseReply, error) {
		return c.Close(ctx, &pb.RosterCloseRequest{Name: name, Reason: reason})
	})
	return slices.ContainsFunc(replies, (*pb.RosterCloseReply).GetFound)
}

// TakeOver closes the MQTT connections with the given client ID on all other reachable nodes. If the same ID connects to two nodes at once,
// the higher rank wins, and TakeOver returns false for the loser.
func (r *Roster) TakeOver(ctx context.Context, vhost, clientID string, rank uint64) bool {
	request := &pb.RosterCloseRequest{Takeover: &pb.RosterTakeover{Vhost: vhost, ClientId: clientID, Rank: rank}}
	replies := queryOthers(ctx, r, func(ctx context.Context, c pb.RosterClient) (*pb.RosterCloseReply, error) {
		return c.Close(ctx, request)
	})
	return !slices.ContainsFunc(replies, (*pb.RosterCloseReply).GetOutranked)
}

// AwaitRouted waits until the other responding nodes have routed each matching retained MQTT message that a newer value has already
// replaced. It ignores messages that are younger than minAge. It returns false if a node needs more time.
func (r *Roster) AwaitRouted(ctx context.Context, vhost string, filters []string, minAge time.Duration) bool {
	replies := queryOthers(ctx, r, func(ctx context.Context, c pb.RosterClient) (*pb.RosterCountReply, error) {
		return c.Count(ctx, &pb.RosterCountRequest{Vhost: vhost, RetainedFilters: filters, RetainedMinAgeMs: minAge.Milliseconds()})
	})
	return !slices.ContainsFunc(replies, (*pb.RosterCountReply).GetRetainedPending)
}

// AskAll sends a query to all nodes and returns the responses, omitting unresponsive nodes. This node's response comes first.
func (r *Roster) AskAll(ctx context.Context, question []byte) [][]byte {
	theirs := make(chan [][]byte, 1)
	go func() {
		replies := queryOthers(ctx, r, func(ctx context.Context, c pb.RosterClient) (*pb.RosterAskReply, error) {
			return c.Ask(ctx, &pb.RosterAskRequest{Question: question}, grpc.MaxCallRecvMsgSize(maxResponseBytes))
		})
		theirs <- xslices.Map(replies, (*pb.RosterAskReply).GetAnswer)
	}()
	own := r.cfg.Local.Answer(ctx, question)
	return append([][]byte{own}, <-theirs...)
}

// MaintainNode turns another node's maintenance mode on or off, and waits until that is done.
func (r *Roster) MaintainNode(ctx context.Context, serverID string, drained bool) error {
	conn, err := r.cfg.Conns.Conn(serverID)
	if err == nil {
		_, err = pb.NewRosterClient(conn).Maintain(ctx, &pb.RosterMaintainRequest{Drained: drained})
	}
	if err != nil {
		return fmt.Errorf("change the maintenance mode of node %s: %w", serverID, err)
	}
	return nil
}

// maxResponseBytes bounds one node's response. It is enough for the statistics of several million queues.
const maxResponseBytes = 256 << 20

// queryOthers queries all other nodes concurrently, and returns the received responses, ordered by node.
func queryOthers[T any](ctx context.Context, r *Roster, question func(context.Context, pb.RosterClient) (*T, error)) []*T {
	return slices.DeleteFunc(queryNodes(ctx, r, r.cfg.Others(), question), func(response *T) bool { return response == nil })
}

// queryNodes queries the given nodes concurrently. It returns one response per node, which is nil if the node did not respond.
func queryNodes[T any](ctx context.Context, r *Roster, nodes []string, question func(context.Context, pb.RosterClient) (*T, error)) []*T {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	answers := make([]*T, len(nodes))
	var asking sync.WaitGroup
	for i, id := range nodes {
		if unresponsive.Has(ctx, id) {
			continue
		}
		asking.Go(func() {
			conn, err := r.cfg.Conns.Conn(id)
			if err == nil {
				answers[i], err = question(ctx, pb.NewRosterClient(conn))
			}
			if err != nil {
				answers[i] = nil
				if ctx.Err() != nil || status.Code(err) == codes.DeadlineExceeded {
					unresponsive.Add(ctx, id)
				}
				r.cfg.Logger.Debug("node did not respond to a cluster-wide query", "node", id, "error", err)
			}
		})
	}
	asking.Wait()
	return answers
}

// Count returns this node's counts to another node.
func (r *Roster) Count(ctx context.Context, q *pb.RosterCountRequest) (*pb.RosterCountReply, error) {
	if filters := q.GetRetainedFilters(); len(filters) > 0 && r.cfg.AwaitRouted != nil {
		routed := r.cfg.AwaitRouted(ctx, q.GetVhost(), filters, time.Duration(q.GetRetainedMinAgeMs())*time.Millisecond)
		return &pb.RosterCountReply{RetainedPending: !routed}, nil
	}
	if id := q.GetContainerId(); id != "" {
		_, claimed := r.containers.Load(container{q.GetVhost(), id})
		return &pb.RosterCountReply{ContainerClaimed: claimed}, nil
	}
	connections, channels := r.own(q.GetVhost(), q.GetUser())
	return &pb.RosterCountReply{Connections: uint64(connections), Channels: uint64(channels)}, nil
}

// Close closes a connection at another node's request.
func (r *Roster) Close(ctx context.Context, q *pb.RosterCloseRequest) (*pb.RosterCloseReply, error) {
	if t := q.GetTakeover(); t != nil {
		if r.cfg.Yield == nil {
			return &pb.RosterCloseReply{}, nil
		}
		yielded := r.cfg.Yield(ctx, t.GetVhost(), t.GetClientId(), t.GetRank())
		return &pb.RosterCloseReply{Outranked: !yielded}, nil
	}
	return &pb.RosterCloseReply{Found: r.cfg.Local.Close(q.GetName(), q.GetReason())}, nil
}

// Ask serves an administrative query from another node.
func (r *Roster) Ask(ctx context.Context, q *pb.RosterAskRequest) (*pb.RosterAskReply, error) {
	return &pb.RosterAskReply{Answer: r.cfg.Local.Answer(ctx, q.GetQuestion())}, nil
}

// Maintain turns this node's maintenance mode on or off at another node's request.
func (r *Roster) Maintain(ctx context.Context, q *pb.RosterMaintainRequest) (*pb.RosterMaintainReply, error) {
	return &pb.RosterMaintainReply{}, r.cfg.Local.Maintain(ctx, q.GetDrained())
}
