package management

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/internal/clientlist"
	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/management/internal/moves"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// stuckAPI serves the doctor's report, and lists the queues and clients that are stalling message flow.
type stuckAPI struct {
	defs        api.Catalog
	audit       *auditlog.Log
	peers       nodequery.Client
	nodes       Nodes
	observer    Observer
	local       Local
	queueGroups *groupAPI
	now         func() time.Time // the cluster time
	targets     targetScanner
	census      queueCensus
	outcomes    outcomeSource
}

func (s *stuckAPI) routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/warren/stuck /api/warren/stuck/{vhost}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: s.stuck, Response: stuckJSON{},
		},
	}
}

const (
	maxStuck            = 100         // maximum entries per category; longer lists would not help an operator
	recentConnectionAge = time.Minute // maximum age of a recent connection
	minChurnRate        = 0.2         // connection churn is reported only from this rate, in connections per second
)

// stuckJSON lists common causes of stalled messages, worst first in each category. Each node reports its own clients and the queues that it
// leads. No node reports a leaderless queue, so the node that serves the HTTP request adds those.
type stuckJSON struct {
	// The fields of doctor.Report. They are empty in a single node's part.
	Verdict  string           `json:"verdict"`
	Summary  string           `json:"summary"`
	Findings []doctor.Finding `json:"findings"`
	Unknown  []string         `json:"unknown"`
	Silenced []doctor.Finding `json:"silenced,omitempty"`
	Notes    []string         `json:"notes,omitempty"`

	// UncheckedQueues counts the queues that have a symptom, but not one of a node's worst. They may have a problem without a finding.
	UncheckedQueues int `json:"unchecked_queues,omitempty"`

	Blocked        []stuckClient       `json:"blocked"` // blocked publishers
	Leaderless     []leaderlessQueue   `json:"leaderless"`
	Unacknowledged []stuckQueue        `json:"unacknowledged"` // queues whose consumers hold messages without acknowledging any
	Unconsumed     []stuckQueue        `json:"unconsumed"`     // queues with ready messages but no consumers
	Undelivered    []stuckQueue        `json:"undelivered"`    // queues with ready messages and consumers, but no deliveries
	Paused         []stuckQueue        `json:"paused"`         // paused queues that have ready messages
	Unroutable     []stuckChannel      `json:"unroutable"`     // channels that publish unroutable messages
	Transactional  []stuckChannel      `json:"transactional"`
	ChurnRate      float64             `json:"turnover" renamed:"connection_churn_rate"` // connections opened and closed per second; 0 if below minChurnRate
	Recent         []recentConnections `json:"newcomers" renamed:"recent_connections"`

	WaitingForMemory []Consumer `json:"waiting_for_memory,omitempty"` // a basic.get is listed as a consumer without a tag
}

type stuckClient struct {
	Name             string `json:"name"`
	UserProvidedName string `json:"user_provided_name,omitempty"`
	User             string `json:"user"`
	Node             string `json:"node"`
	State            string `json:"state"`
	BlockedReason    string `json:"blocked_reason,omitempty"`
}

type leaderlessQueue struct {
	Name    string   `json:"name"`
	VHost   string   `json:"vhost"`
	Members []string `json:"members"` // nodes with a replica
	Online  []string `json:"online"`  // the members that can vote; an election needs a majority

	group uint64
}

type stuckQueue struct {
	Name          string `json:"name"`
	VHost         string `json:"vhost"`
	Ready         uint64 `json:"messages_ready"`
	Unacked       uint64 `json:"messages_unacknowledged"`
	Consumers     int    `json:"consumers"`
	OldestReady   int64  `json:"oldest_ready_at,omitempty"`
	OldestUnacked int64  `json:"oldest_unacknowledged_at,omitempty"`
}

type stuckChannel struct {
	Connection      stuckClient `json:"connection"`
	Number          uint16      `json:"number"`
	Returned        float64     `json:"returned"` // messages per second
	Dropped         float64     `json:"dropped"`
	Uncommitted     int64       `json:"messages_uncommitted"`
	UncommittedAcks int64       `json:"acks_uncommitted"`
}

// recentConnections counts the new connections of one user from one host.
type recentConnections struct {
	User             string `json:"user"`
	PeerHost         string `json:"peer_host"`
	UserProvidedName string `json:"user_provided_name,omitempty"` // the name of one of the connections
	Connections      int    `json:"connections"`
}

// noUser selects no clients. It stands in for the empty user name that an external backend can admit, because "" selects all clients.
const noUser = "\x00"

// stuck serves the problems that the caller may see. With a virtual host in the path, it leaves out the queues and clients of the others.
func (s *stuckAPI) stuck(w http.ResponseWriter, r *http.Request, p api.Params) error {
	caller := api.CallerOf(r.Context())
	request := nodequery.Request{Kind: nodequery.Stuck, Limit: maxStuck, VHosts: s.defs.Visible(r.Context(), p), Value: p["vhost"]}
	if !caller.CanMonitor() {
		request.Name = cmp.Or(caller.User(), noUser)
	}
	var sum stuckJSON
	links := make(chan []worker.Status, 1)
	go func() { links <- s.outcomes.links(r.Context(), "", request.VHosts) }()
	reports := queryNodes(r.Context(), s.peers, request)
	for _, part := range reports.stuck {
		sum.add(&part)
	}
	if sum.ChurnRate < minChurnRate {
		sum.ChurnRate, sum.Recent = 0, nil
	}
	cluster := s.queueGroups.assess(reports.views)
	cluster.HideStreams(request.VHosts)
	sum.Leaderless = s.leaderlessQueues(cluster.groups, request.VHosts)
	sum.cut()
	s.outcomes.prepare(reports.facts)
	facts := s.gatherFacts(r.Context(), &request, &reports, cluster.Cluster, &sum)
	s.outcomes.addTo(r.Context(), facts, reports.facts, <-links)
	report := doctor.Diagnose(facts)
	sum.Silenced, sum.Notes = report.Silenced, append(report.Notes, moves.Notes(s.defs, request.VHosts)...)
	sum.Verdict, sum.Summary, sum.Findings, sum.Unknown = report.Verdict, report.Summary, report.Findings, report.Unknown
	note := func(node string, warnings []string) {
		if caller.CanMonitor() { // a warning can name an object in any virtual host
			sum.Notes = append(sum.Notes, xslices.Map(warnings, func(text string) string { return "Node " + node + ": " + text })...)
		}
	}
	for i := range reports.nodes {
		note(reports.nodes[i].Name, reports.nodes[i].PluginWarnings)
	}
	for i := range reports.facts {
		note(reports.facts[i].Node, reports.facts[i].Warnings)
		sum.UncheckedQueues += reports.facts[i].Unchecked
	}
	if n := sum.UncheckedQueues; n > 0 {
		sum.Notes = append(sum.Notes, fmt.Sprintf("Each node examines only its worst queues. Queues with a symptom that were not fully checked: %d.", n))
	}
	return api.Reply(w, &sum)
}

func (j *stuckJSON) add(part *stuckJSON) {
	j.Blocked = append(j.Blocked, part.Blocked...)
	j.Unacknowledged = append(j.Unacknowledged, part.Unacknowledged...)
	j.Unconsumed = append(j.Unconsumed, part.Unconsumed...)
	j.Undelivered = append(j.Undelivered, part.Undelivered...)
	j.Paused = append(j.Paused, part.Paused...)
	j.Unroutable = append(j.Unroutable, part.Unroutable...)
	j.Transactional = append(j.Transactional, part.Transactional...)
	j.ChurnRate += part.ChurnRate
	j.Recent = append(j.Recent, part.Recent...)
	j.WaitingForMemory = append(j.WaitingForMemory, part.WaitingForMemory...)
}

// cut truncates each category to its worst entries.
func (j *stuckJSON) cut() {
	j.Recent = mergeByOrigin(j.Recent)
	worst(&j.Blocked)
	worst(&j.Leaderless)
	worst(&j.Unacknowledged, &j.Unconsumed, &j.Undelivered, &j.Paused)
	worst(&j.Unroutable, &j.Transactional)
	worst(&j.Recent)
	worst(&j.WaitingForMemory)
}

// mergeByOrigin merges the entries with the same user and host.
func mergeByOrigin(list []recentConnections) []recentConnections {
	of := make(map[[2]string]recentConnections)
	for _, n := range list {
		key := [2]string{n.User, n.PeerHost}
		n.Connections += of[key].Connections
		n.UserProvidedName = max(n.UserProvidedName, of[key].UserProvidedName)
		of[key] = n
	}
	return slices.Collect(maps.Values(of))
}

type ranked interface{ rank() (float64, string) }

// keepWorst adds an entry to a list, and keeps the list short.
func keepWorst[T ranked](list *[]T, entry T) {
	if *list = append(*list, entry); len(*list) == 4*maxStuck {
		worst(list)
	}
}

// worst sorts each list by severity and then by name, and keeps the first maxStuck entries.
func worst[T ranked](lists ...*[]T) {
	for _, list := range lists {
		slices.SortFunc(*list, func(a, b T) int {
			x, first := a.rank()
			y, second := b.rank()
			return cmp.Or(cmp.Compare(y, x), cmp.Compare(first, second))
		})
		*list = (*list)[:min(maxStuck, len(*list))]
		fillList(list)
	}
}

func (c stuckClient) rank() (float64, string) { return 0, c.Name }

func (c Consumer) rank() (float64, string) { return 0, c.ChannelDetails.ConnectionName + " " + c.Tag }

// rank returns the queue's severity and name. The severity is the number of additional replicas needed for a majority.
func (q leaderlessQueue) rank() (float64, string) {
	return float64(len(q.Members)/2 + 1 - len(q.Online)), q.VHost + "/" + q.Name
}
func (q stuckQueue) rank() (float64, string) {
	return float64(q.Ready + q.Unacked), q.VHost + "/" + q.Name
}
func (n recentConnections) rank() (float64, string) {
	return float64(n.Connections), n.User + "@" + n.PeerHost
}
func (c stuckChannel) rank() (float64, string) {
	return c.Returned + c.Dropped + float64(c.Uncommitted+c.UncommittedAcks), fmt.Sprintf("%s %5d", c.Connection.Name, c.Number)
}

// leaderlessQueues returns the queues in vhosts whose groups have no leader.
func (s *stuckAPI) leaderlessQueues(groups []groupJSON, vhosts []string) (list []leaderlessQueue) {
	byGroup := make(map[uint64]leaderlessQueue) // fields shared by each group's queues
	for _, plan := range s.nodes.Groups() {
		i := slices.IndexFunc(groups, func(g groupJSON) bool { return g.ID == plan.ID })
		if i >= 0 && groups[i].State == "no leader" {
			byGroup[plan.ID] = leaderlessQueue{Members: plan.Replicas, Online: groups[i].electors(), group: plan.ID}
		}
	}
	if len(byGroup) == 0 {
		return nil // usually every group has a leader, and the queues need not be scanned
	}
	s.defs.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			for _, q := range t.Queues(vhost) {
				if found, leaderless := byGroup[q.Group]; leaderless {
					found.Name, found.VHost = q.Name, vhost
					list = append(list, found)
				}
			}
		}
	})
	return list
}

// localStuck returns the stalled clients and queues on this node, for the cluster-wide report.
func (s *stuckAPI) localStuck(ctx context.Context, req *nodequery.Request) (j stuckJSON) {
	source, scope, now := s.clients(ctx), clientsOf(req), time.Now()
	source.notable = true
	clients, recent := make(map[string]stuckClient), make(map[[2]string]recentConnections)
	for item := range source.channels(scope) {
		if scope.Admits(item.Client) {
			j.addChannel(new(item.Describe()), clients)
		}
	}
	for item := range source.connections(scope) {
		if !scope.Admits(item.Client) {
			continue
		}
		c := item.Describe()
		client := stuckClient{c.Name, c.UserProvidedName, c.User, c.Node, c.State, c.BlockedReason}
		if _, hasChannel := clients[c.Name]; hasChannel {
			clients[c.Name] = client
		}
		if c.State == "blocked" || c.State == "blocking" || c.State == "flow" {
			keepWorst(&j.Blocked, client)
		}
		if origin := [2]string{c.User, c.PeerHost}; now.Sub(time.UnixMilli(c.ConnectedAt)) < recentConnectionAge {
			n := recent[origin]
			recent[origin] = recentConnections{c.User, c.PeerHost, max(c.UserProvidedName, n.UserProvidedName), n.Connections + 1}
		}
	}
	j.Recent = slices.Collect(maps.Values(recent))
	j.Unroutable, j.Transactional = withClients(j.Unroutable, clients), withClients(j.Transactional, clients)
	for item := range source.consumers(scope) {
		if c := item.Describe(); c.WaitingForMemory && scope.Admits(item.Client) {
			keepWorst(&j.WaitingForMemory, c)
		}
	}
	churn := churnOf(ctx, s.observer, &stats.Ranges{})
	j.ChurnRate = min(churn.Rate(stats.ChurnSchema, int(stats.ConnectionCreated)), churn.Rate(stats.ChurnSchema, int(stats.ConnectionClosed)))
	s.addStuckQueues(ctx, &j, req)
	j.cut()
	return j
}

func (s *stuckAPI) clients(ctx context.Context) clientSource {
	return clientSource{node: s.nodes.Self(), defs: s.defs, local: s.local, second: s.observer.Second(ctx), ranges: &stats.Ranges{}}
}

// clientsOf selects the clients that belong in the report. A request's Name selects one user, and its Value one virtual host.
func clientsOf(req *nodequery.Request) *clientlist.Scope {
	scope := &clientlist.Scope{VHost: req.Value}
	if req.Name != "" {
		scope.Users = []string{req.Name}
	}
	return scope
}

// addChannel lists a channel if it is notable. It then adds an empty entry for the channel's connection to clients.
func (j *stuckJSON) addChannel(c *Channel, clients map[string]stuckClient) {
	name := c.ConnectionDetails.Name
	channel := stuckChannel{stuckClient{Name: name}, c.Number, c.rate("return_unroutable"), c.rate("drop_unroutable"), c.Uncommitted, c.UncommittedAcks}
	if channel.Returned+channel.Dropped > 0 {
		clients[name] = stuckClient{}
		keepWorst(&j.Unroutable, channel)
	}
	if c.Transactional {
		clients[name] = stuckClient{}
		keepWorst(&j.Transactional, channel)
	}
	if c.WaitingGetQueue != "" {
		keepWorst(&j.WaitingForMemory, waitingGet(c))
	}
}

// withClients fills in the channels' connections, and leaves out the channels whose connection has closed.
func withClients(list []stuckChannel, clients map[string]stuckClient) []stuckChannel {
	for i := range list {
		list[i].Connection = clients[list[i].Connection.Name]
	}
	return slices.DeleteFunc(list, func(c stuckChannel) bool { return c.Connection.Name == "" })
}

// waitingGet describes a channel's basic.get that waits for memory.
func waitingGet(c *Channel) Consumer {
	conn := c.ConnectionDetails
	return Consumer{
		Queue: QueueName{c.WaitingGetQueue, c.VHost}, Arguments: map[string]any{}, WaitingForMemory: true,
		ChannelDetails: ChannelDetails{
			Name: c.Name, Number: c.Number, User: c.User, Node: c.Node, ConnectionName: conn.Name, PeerHost: conn.PeerHost, PeerPort: conn.PeerPort,
		},
	}
}

// addStuckQueues adds the stalled queues that this node leads.
func (s *stuckAPI) addStuckQueues(ctx context.Context, j *stuckJSON, req *nodequery.Request) {
	moving := func(what string) map[queue.ID]bool {
		ids := make(map[queue.ID]bool)
		rate, _ := nodequery.LookupColumn("message_stats."+what+"_details.rate", &req.Ranges)
		for _, v := range s.observer.Rates(ctx, rate.Sampled) {
			ids[v.Queue] = true
		}
		return ids
	}
	find := func(moving map[queue.ID]bool, values []leader.Value) []stuckQueue {
		values = slices.DeleteFunc(values, func(v leader.Value) bool { return moving[v.Queue] })
		return s.stuckQueues(ctx, s.largest(values, req.VHosts, req.Limit))
	}
	all, paused := scanBacklogs(ctx, s.observer), s.pausedQueues()
	j.Unacknowledged = find(moving("ack"), all.values(func(b *backlog) (uint64, bool) { return b.unacked, b.consumed }))
	j.Paused = find(nil, all.values(func(b *backlog) (uint64, bool) { return b.ready, paused[b.queue] }))

	// A stream's messages stay ready after they are read, so they are no backlog.
	unconsumed := all.values(func(b *backlog) (uint64, bool) { return b.ready, !b.consumed })
	consumed := all.values(func(b *backlog) (uint64, bool) { return b.ready, b.consumed && !paused[b.queue] })
	j.Unconsumed, j.Undelivered = find(nil, s.withoutStreams(unconsumed)), find(moving("deliver_get"), s.withoutStreams(consumed))
}

// largest returns the queues with the highest values, up to limit. It considers only the given vhosts, and skips hidden queues and reply
// queues. It sorts values in place.
func (s *stuckAPI) largest(values []leader.Value, vhosts []string, limit int) (found []queueName) {
	slices.SortFunc(values, func(a, b leader.Value) int {
		return cmp.Or(cmp.Compare(b.Value, a.Value), cmp.Compare(a.Queue, b.Queue))
	})
	visible := xmaps.SetOf(vhosts)
	s.defs.View(func(t *topology.Topology) {
		for i := 0; i < len(values) && len(found) < limit; i++ {
			if q := t.QueueByID(values[i].Queue); q != nil && visible[q.VHost] && !q.Hidden() && !topology.IsReplyQueue(q.Name) {
				found = append(found, nameOfQueue(q))
			}
		}
	})
	return found
}

func (s *stuckAPI) stuckQueues(ctx context.Context, found []queueName) (list []stuckQueue) {
	ids := xslices.Map(found, func(q queueName) queue.ID { return q.id })
	byID := make(map[queue.ID]observe.Queue)
	for _, q := range s.observer.Queues(ctx, ids, &stats.Ranges{}) {
		byID[q.Queue] = q
	}
	for _, f := range found {
		if q, led := byID[f.id]; led {
			list = append(list, stuckQueue{f.name, f.vhost, q.Ready, q.Unacked, q.Consumers, api.Milliseconds(q.OldestReady), api.Milliseconds(q.OldestUnacked)})
		}
	}
	return list
}

func (s *stuckAPI) pausedQueues() map[queue.ID]bool {
	paused := make(map[queue.ID]bool)
	s.defs.View(func(t *topology.Topology) {
		for _, q := range t.PausedQueues() {
			paused[q.ID] = true
		}
	})
	return paused
}
