package management

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/topology"
)

// memberOrder sorts by what is no figure: by what the definitions say of queues, where these are, or whose.
// It is made anew when any of that may be different for a queue that it has.
type memberOrder struct {
	selected[sortKey]
	column, member string // the member is what the column begins with

	// What the keys were made of.
	definitions *topology.Topology // a snapshot brings other ones; they are not read through this
	revisions   uint64
	places      map[home]placed // for the members that tell of them
	answered    map[string]bool // nodes, for the state and for owners
	lost        map[string]bool // owners that were not found; one that was stays as it is, and its queues end with it
}

// home is where a queue is: those of a group are led together.
type home struct {
	group uint64
	node  string
}

// placed is where all queues of a home are, and one of them to ask about.
type placed struct {
	Place
	one *topology.Queue
}

func newMemberOrder(column string) *memberOrder {
	o := &memberOrder{column: column, places: make(map[home]placed), lost: make(map[string]bool)}
	o.member, _, _ = strings.Cut(column, ".")
	o.compare = sortKey.compare
	return o
}

func (o *memberOrder) update(ctx context.Context, s *Server, sel *selection) {
	if o.outdated(ctx, s) {
		o.forget()
		clear(o.places)
		clear(o.lost)
	}
	o.follow(s.allQueueNames(), sel, func(came []queueName) []sortKey { return o.keys(ctx, s, came) })
}

// outdated looks at all that keys are made of, which does not take a look at each queue.
func (o *memberOrder) outdated(ctx context.Context, s *Server) (outdated bool) {
	s.cfg.Definitions.View(func(t *topology.Topology) {
		outdated = t != o.definitions || t.Revisions() != o.revisions
		o.definitions, o.revisions = t, t.Revisions()
	})
	if o.member == "state" || o.member == "owner_pid_details" {
		answered := make(map[string]bool)
		for _, a := range s.queryNodes(ctx, nodeRequest{About: aboutColumn}) {
			answered[a.Node] = true
		}
		outdated = outdated || !maps.Equal(answered, o.answered)
		o.answered = answered
	}
	for _, p := range o.places {
		outdated = outdated || !reflect.DeepEqual(s.cfg.Queues.Place(p.one), p.Place)
	}
	// Those that are lost for good outlast their queues, until there are more of them than of these.
	return outdated || len(o.lost) > len(o.all) || len(s.owners(ctx, slices.Collect(maps.Keys(o.lost)))) > 0
}

func (o *memberOrder) keys(ctx context.Context, s *Server, names []queueName) []sortKey {
	var owners map[string]*ConnectionDetails
	switch o.member {
	case "state", "node", "leader", "members", "online":
		o.place(s, names)
	case "owner_pid_details":
		owners = o.owners(ctx, s, names)
	}
	keys := make([]sortKey, len(names))
	var j queueJSON                  // one for all
	words := make(map[string]string) // many queues have the same, and those of a policy may be long
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for i, n := range names {
			q := t.QueueByID(n.id)
			if q == nil {
				continue
			}
			j = describeQueue(t, q, o.member)
			j.at(q, o.places[home{q.Group, q.Home}].Place)
			if o.member == "state" && !o.answered[j.Node] {
				j.State = "down"
			}
			j.Owner = owners[q.Owner]
			keys[i] = keyOf(memberAt(reflect.ValueOf(&j), o.column))
			if same, ok := words[keys[i].words]; ok {
				keys[i].words = same
			} else {
				words[keys[i].words] = keys[i].words
			}
		}
	})
	return keys
}

// place finds out where queues are, as far as that is not known.
func (o *memberOrder) place(s *Server, names []queueName) {
	var others []*topology.Queue
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, n := range names {
			if q := t.QueueByID(n.id); q != nil && o.places[home{q.Group, q.Home}].one == nil {
				o.places[home{q.Group, q.Home}], others = placed{one: q}, append(others, q)
			}
		}
	})
	for _, q := range others {
		o.places[home{q.Group, q.Home}] = placed{s.cfg.Queues.Place(q), q}
	}
}

// owners are whose the exclusive queues of a list are, by what these have of them. It notes those that are lost.
func (o *memberOrder) owners(ctx context.Context, s *Server, names []queueName) map[string]*ConnectionDetails {
	ids := make(map[string]bool)
	s.cfg.Definitions.View(func(t *topology.Topology) {
		for _, n := range names {
			if q := t.QueueByID(n.id); q != nil && q.Owner != "" {
				ids[q.Owner] = true
			}
		}
	})
	owners := s.owners(ctx, slices.Collect(maps.Keys(ids)))
	for id := range ids {
		if owners[id] == nil {
			o.lost[id] = true
		}
	}
	return owners
}
