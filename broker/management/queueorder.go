package management

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// ordering asks for the beginning of a list of queues that is sorted by a figure. Each node
// tells the first of its own, so that what travels is in proportion to the page.
type ordering struct {
	Column  string
	Falling bool // the greatest come first
	Most    int  // so many at most

	VHosts []string
	Name   string // as the query filters names
	Regex  bool
}

// ranked is a queue with the figure that it is sorted by.
type ranked struct {
	queueName
	value float64
}

// compare orders by the figure, then by name; a falling order is the same list from its end.
func (o *ordering) compare(a, b ranked) int {
	c := cmp.Or(cmp.Compare(a.value, b.value), a.queueName.compare(b.queueName))
	if o.Falling {
		return -c
	}
	return c
}

// early says whether a figure stands before all queues that have none.
func (o *ordering) early(value float64) bool { return value != 0 && value > 0 == o.Falling }

// figure is what a queue is sorted by. A queue of which there is none counts as 0.
type figure func(group uint64, f *leader.Figures) float64

// queueColumns are the figures that lists of queues can be sorted by.
var queueColumns = func() map[string]func(context.Context, Observer) []leader.Value {
	columns := make(map[string]func(context.Context, Observer) []leader.Value)
	now := func(name string, of figure) {
		columns[name] = func(ctx context.Context, o Observer) []leader.Value { return o.Values(ctx, false, of) }
	}
	now("consumers", func(_ uint64, f *leader.Figures) float64 { return float64(f.Consumers) })
	now("message_bytes", bytesOf)
	now("message_bytes_ready", func(_ uint64, f *leader.Figures) float64 { return float64(f.Bytes - f.OutBytes) })
	now("message_bytes_unacknowledged", func(_ uint64, f *leader.Figures) float64 { return float64(f.OutBytes) })
	now("message_bytes_dlx", func(_ uint64, f *leader.Figures) float64 { return float64(f.DeadBytes) })
	now("message_bytes_persistent", where(false, bytesOf))
	now("message_bytes_ram", where(true, bytesOf))
	now("messages_persistent", where(false, messagesOf))
	now("messages_ram", where(true, messagesOf))
	now("messages_ready_ram", where(true, func(_ uint64, f *leader.Figures) float64 { return float64(f.Ready) }))
	now("messages_unacknowledged_ram", where(true, func(_ uint64, f *leader.Figures) float64 { return float64(f.Unacked) }))
	now("memory", func(group uint64, f *leader.Figures) float64 {
		return float64(f.Memory()) + where(true, bytesOf)(group, f)
	})
	for name, at := range map[string]func(*leader.Figures) time.Time{
		"oldest_ready_at":          func(f *leader.Figures) time.Time { return f.OldestReady },
		"oldest_unacknowledged_at": func(f *leader.Figures) time.Time { return f.OldestUnacked },
	} {
		columns[name] = func(ctx context.Context, o Observer) []leader.Value {
			return o.Values(ctx, true, func(_ uint64, f *leader.Figures) float64 { return since(at(f)) })
		}
	}
	columns["idle_since"] = func(ctx context.Context, o Observer) []leader.Value {
		now := time.Now()
		return slices.DeleteFunc(o.Changes(ctx), func(v leader.Value) bool { return !idle(int64(v.Value), now) })
	}
	for _, name := range []string{"consumer_capacity", "consumer_utilisation"} {
		columns[name] = func(ctx context.Context, o Observer) []leader.Value { return o.Capacities(ctx) }
	}
	for i, c := range stats.QueueSchema {
		name := c.Name
		if c.Family == stats.Rates {
			name = "message_stats." + name
		}
		now(name, func(_ uint64, f *leader.Figures) float64 {
			var row [16]uint64 // on the stack: there are many queues
			return float64(f.AppendRow(row[:0])[i])
		})
		columns[name+"_details.rate"] = func(ctx context.Context, o Observer) []leader.Value { return o.Rates(ctx, i) }
	}
	return columns
}()

func bytesOf(_ uint64, f *leader.Figures) float64    { return float64(f.Bytes) }
func messagesOf(_ uint64, f *leader.Figures) float64 { return float64(f.Ready + f.Unacked) }

// where is a figure of the queues that are in the memory of one node, or of all others.
func where(inMemory bool, of figure) figure {
	return func(group uint64, f *leader.Figures) float64 {
		if (group == 0) != inMemory {
			return 0
		}
		return of(group, f)
	}
}

// since orders times before none: the oldest is what is looked for.
func since(at time.Time) float64 {
	const end = 1 << 52 // ms; such numbers are exact
	if at.IsZero() {
		return 0
	}
	return float64(at.UnixMilli() - end)
}

// rank answers for the queues that are led here: with the first of the order, or with all that
// have a figure where fewer of them are early.
func (s *Server) rank(ctx context.Context, o *ordering) (a answer) {
	column := queueColumns[o.Column]
	if column == nil {
		return a
	}
	values := column(ctx, s.cfg.Observer)
	if best := s.first(ctx, values, o); len(best) >= o.Most {
		values = values[:0]
		for _, q := range best {
			values = append(values, leader.Value{Queue: q.id, Value: q.value})
		}
	}
	a.IDs, a.Values = make([]uint64, len(values)), make([]float64, len(values))
	for i, v := range values {
		a.IDs[i], a.Values[i] = uint64(v.Queue), v.Value
	}
	return a
}

// first are the queues that begin the order, those of them that the list shows and that are early.
func (s *Server) first(ctx context.Context, values []leader.Value, o *ordering) (best []ranked) {
	match, err := nameFilter(ctx, o.Name, o.Regex)
	if err != nil || o.Most < 1 {
		return nil // whoever asks has compiled the filter, too; and the page is empty
	}
	if match != nil {
		values = s.named(values, match)
	}
	vhosts := make(map[string]bool, len(o.VHosts))
	for _, vhost := range o.VHosts {
		vhosts[vhost] = true
	}
	full := false // then best[:Most] are sorted, and the last of them is the one to beat
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, v := range values {
			if !o.early(v.Value) || full && v.Value != best[o.Most-1].value && v.Value < best[o.Most-1].value == o.Falling {
				continue
			}
			q := t.QueueByID(v.Queue)
			if q == nil || q.Hidden() || topology.IsReplyQueue(q.Name) || !vhosts[q.VHost] {
				continue
			}
			best = append(best, ranked{queueName{q.VHost, q.Name, q.ID}, v.Value})
			if len(best) >= 2*o.Most {
				best = o.prune(best)
				full = len(best) == o.Most
			}
		}
	})
	return o.prune(best)
}

// named are the values of queues whose names match.
func (s *Server) named(values []leader.Value, match func(string) bool) (list []leader.Value) {
	names := make([]string, len(values))
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for i, v := range values {
			if q := t.QueueByID(v.Queue); q != nil {
				names[i] = q.Name
			}
		}
	})
	for i, v := range values {
		if names[i] != "" && match(names[i]) {
			list = append(list, v)
		}
	}
	return list
}

// prune sorts, and keeps the first. A queue that two nodes think they lead counts once.
func (o *ordering) prune(list []ranked) []ranked {
	slices.SortFunc(list, o.compare)
	seen := make(map[queue.ID]bool, len(list))
	list = slices.DeleteFunc(list, func(q ranked) bool {
		twice := seen[q.id]
		seen[q.id] = true
		return twice
	})
	return list[:min(o.Most, len(list))]
}

// sortedPage cuts a page out of a list as if it were sorted by a figure.
func (s *Server) sortedPage(ctx context.Context, names []queueName, page pageJSON, o ordering) (shown []queueName) {
	begin, end := page.bounds(len(names))
	o.Most = end
	var values []leader.Value
	for _, a := range s.ask(ctx, question{About: aboutColumn, Order: o}) {
		for i, id := range a.IDs {
			values = append(values, leader.Value{Queue: queue.ID(id), Value: a.Values[i]})
		}
	}
	if best := s.first(ctx, values, &o); len(best) >= end {
		for _, q := range best[begin:end] {
			shown = append(shown, q.queueName)
		}
		return shown
	}
	return cut(byValue(names, values), page, o.Falling)
}

// byValue sorts by a figure; equals stay as they were. Most queues have none.
func byValue(names []queueName, values []leader.Value) []queueName {
	of := make(map[queue.ID]float64, len(values))
	for _, v := range values {
		of[v.Queue] = v.Value
	}
	return sorted(names, func(q queueName) float64 { return of[q.id] }, cmp.Compare[float64])
}

// byDescription sorts by a costly column. It describes a page of queues at a time and keeps that column alone: so
// neither the samples of all are held at once, nor does a node run out of the time that it has to read first messages.
func (s *Server) byDescription(ctx context.Context, names []queueName, column string, asked stats.Ranges) []queueName {
	w := wish{figures: true, ranges: asked, heads: func(int) bool { return column == "head_message_timestamp" }}
	keys := make(map[queueName]sortKey, len(names))
	for some := range slices.Chunk(names, maxPageSize) {
		if ctx.Err() != nil {
			break
		}
		list := s.describeQueues(ctx, some, w)
		for i := range list {
			keys[queueName{vhost: list[i].VHost, name: list[i].Name}] = keyOf(memberAt(reflect.ValueOf(&list[i]), column))
		}
	}
	return sorted(names, func(q queueName) sortKey { return keys[queueName{vhost: q.vhost, name: q.name}] }, sortKey.compare)
}

// home is where a queue is: those of a group are led together.
type home struct {
	group uint64
	node  string
}

// places are where the queues of a list are.
func (s *Server) places(names []queueName) map[home]Place {
	one := make(map[home]topology.Queue)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, n := range names {
			q := t.QueueByID(n.id)
			if q == nil {
				continue
			}
			if _, known := one[home{q.Group, q.Home}]; !known {
				one[home{q.Group, q.Home}] = *q
			}
		}
	})
	places := make(map[home]Place, len(one))
	for at, q := range one {
		places[at] = s.cfg.Queues.Place(&q)
	}
	return places
}

// ownersOf are whose the exclusive queues of a list are, by what these have of them.
func (s *Server) ownersOf(ctx context.Context, names []queueName) map[string]*ConnectionDetails {
	ids := make(map[string]bool)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, n := range names {
			if q := t.QueueByID(n.id); q != nil && q.Owner != "" {
				ids[q.Owner] = true
			}
		}
	})
	return s.owners(ctx, slices.Collect(maps.Keys(ids)))
}

// byMember sorts by what is no figure: by what the definitions say of queues, where these are, or whose.
func (s *Server) byMember(ctx context.Context, names []queueName, column string) []queueName {
	member, _, _ := strings.Cut(column, ".")
	var places map[home]Place
	var owners map[string]*ConnectionDetails
	answered := make(map[string]bool)
	switch member {
	case "state":
		for _, a := range s.ask(ctx, question{About: aboutColumn}) {
			answered[a.Node] = true
		}
		places = s.places(names)
	case "node", "leader", "members", "online":
		places = s.places(names)
	case "owner_pid_details":
		owners = s.ownersOf(ctx, names)
	}
	var j queueJSON // one for all
	s.cfg.Definitions.View(func(t *topology.Topology) {
		names = sorted(names, func(n queueName) sortKey {
			q := t.QueueByID(n.id)
			if q == nil {
				return sortKey{}
			}
			j = describeQueue(t, q, member)
			j.at(q, places[home{q.Group, q.Home}])
			if member == "state" && !answered[j.Node] {
				j.State = "down"
			}
			j.Owner = owners[q.Owner]
			return keyOf(memberAt(reflect.ValueOf(&j), column))
		}, sortKey.compare)
	})
	return names
}
