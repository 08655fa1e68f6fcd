// Package usage exchanges usage reports between nodes, to enforce quotas cluster-wide (see broker/quota). It is idle while no
// quota is set.
package usage

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/quota"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

// sendTimeout is the timeout for sending a report. A lost report is not resent, because the next report replaces it.
const sendTimeout = time.Second

// Config holds the dependencies of an Exchange. All are required.
type Config struct {
	Limiter *quota.Limiter
	Conn    func(serverID string) (*grpc.ClientConn, error)
	Others  func() []string                  // returns the ServerIDs of all other nodes that may be running
	Engines func() map[uint64]*leader.Engine // returns the engines by group ID; non-durable queues use quota.LocalGroup
	Groups  func() map[uint64]bool           // the replicated queue groups of the cluster
	Logger  *slog.Logger
}

// Exchange sends this node's usage reports and receives the other nodes' reports.
type Exchange struct {
	pb.UnimplementedQuotaServer
	cfg Config

	sending sync.Map // set of ServerIDs with a report in flight
}

// New returns an Exchange. Run starts it.
func New(cfg Config) *Exchange { return &Exchange{cfg: cfg} }

// Register adds the service to a gRPC server.
func (e *Exchange) Register(s grpc.ServiceRegistrar) { pb.RegisterQuotaServer(s, e) }

// Run sends a report every quota.Interval while any quota is set. It returns when ctx ends.
func (e *Exchange) Run(ctx context.Context) error {
	var senders sync.WaitGroup
	defer senders.Wait()
	for {
		for len(e.cfg.Limiter.Tenants()) == 0 {
			if !wait.On(ctx, e.cfg.Limiter.Changed()) {
				return nil
			}
		}
		if !wait.On(ctx, tick.Next(quota.Interval)) {
			return nil
		}
		report := encode(e.cfg.Limiter.Tick(e.measure(), e.cfg.Groups()))
		for _, node := range e.cfg.Others() {
			if _, busy := e.sending.LoadOrStore(node, true); !busy {
				senders.Go(func() { e.send(ctx, node, report) })
			}
		}
	}
}

// measure returns the stored bytes per tenant for each group led by this node. It includes only tenants with a storage quota.
func (e *Exchange) measure() map[uint64]map[quota.Tenant]uint64 {
	tenants := e.cfg.Limiter.StorageTenants()
	owners := make([]queue.Owner, len(tenants))
	for i, t := range tenants {
		if t.User {
			owners[i] = queue.OwnerOf(t.Name)
		}
	}
	groups := make(map[uint64]map[quota.Tenant]uint64)
	for group, engine := range e.cfg.Engines() {
		groups[group] = nil
		if len(tenants) == 0 {
			continue // report zero usage for the group, so that receivers discard its previous usage
		}
		used, stored := engine.Usage(), make(map[quota.Tenant]uint64)
		for i, t := range tenants {
			bytes := used.VHosts[t.Name]
			if t.User {
				bytes = used.Owners[owners[i]]
			}
			if bytes > 0 {
				stored[t] = bytes
			}
		}
		groups[group] = stored
	}
	return groups
}

func (e *Exchange) send(ctx context.Context, node string, report *pb.QuotaReport) {
	defer e.sending.Delete(node)
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	conn, err := e.cfg.Conn(node)
	if err == nil {
		_, err = pb.NewQuotaClient(conn).Report(ctx, report)
	}
	if err != nil {
		e.cfg.Logger.Debug("cannot send a quota report", "node", node, "error", err)
	}
}

// Report receives another node's report.
func (e *Exchange) Report(ctx context.Context, r *pb.QuotaReport) (*pb.QuotaReportReply, error) {
	caller, ok := peer.CallerOf(ctx)
	if !ok {
		return nil, status.Error(codes.Unauthenticated, "the caller is not a cluster node")
	}
	e.cfg.Limiter.Receive(caller.ServerID, decode(r))
	return &pb.QuotaReportReply{}, nil
}
