package management

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/nodequery"
)

// Session is the API representation of an AMQP 1.0 session. Directions are relative to the broker: clients publish on incoming links.
type Session struct {
	Channel              uint16         `json:"channel_number"`
	HandleMax            uint32         `json:"handle_max"`
	NextIncomingID       uint32         `json:"next_incoming_id"`
	IncomingWindow       uint32         `json:"incoming_window"`
	NextOutgoingID       uint32         `json:"next_outgoing_id"`
	RemoteIncomingWindow uint32         `json:"remote_incoming_window"`
	RemoteOutgoingWindow uint32         `json:"remote_outgoing_window"`
	OutgoingUnsettled    int            `json:"outgoing_unsettled_deliveries"`
	Incoming             []incomingLink `json:"incoming_links"`
	Outgoing             []outgoingLink `json:"outgoing_links"`
}

type sessionLink struct {
	Handle         uint32 `json:"handle"`
	Name           string `json:"link_name"`
	MaxMessageSize any    `json:"max_message_size"` // bytes, or "unlimited"
	DeliveryCount  uint32 `json:"delivery_count"`
	Credit         uint32 `json:"credit"`
}

type incomingLink struct {
	sessionLink
	SettleMode  string  `json:"snd_settle_mode"`
	Target      *string `json:"target_address"` // null if each message has its own address
	Unconfirmed int     `json:"unconfirmed_messages"`
}

type outgoingLink struct {
	sessionLink
	Source      string       `json:"source_address"`
	Queue       string       `json:"queue_name"`
	SendSettled bool         `json:"send_settled"`
	Filters     []linkFilter `json:"filter"`
}

type linkFilter struct {
	Name       string          `json:"name"`
	Descriptor json.RawMessage `json:"descriptor"`
	Value      json.RawMessage `json:"value"`
}

// DescribeSession returns a session's API representation, with the links sorted by handle.
func DescribeSession(i *core.SessionInfo) Session {
	s := Session{
		Channel: i.Channel, HandleMax: i.HandleMax, NextIncomingID: i.NextIncomingID, IncomingWindow: i.IncomingWindow,
		NextOutgoingID: i.NextOutgoingID, RemoteIncomingWindow: i.RemoteIncomingWindow, RemoteOutgoingWindow: i.RemoteOutgoingWindow,
		OutgoingUnsettled: i.OutgoingUnsettled, Incoming: []incomingLink{}, Outgoing: []outgoingLink{},
	}
	for _, l := range sortedByHandle(i.Incoming) {
		in := incomingLink{sessionLink: describeSessionLink(&l), SettleMode: l.SettleMode, Unconfirmed: l.Unconfirmed}
		if l.Address != "" {
			in.Target = &l.Address
		}
		s.Incoming = append(s.Incoming, in)
	}
	for _, l := range sortedByHandle(i.Outgoing) {
		out := outgoingLink{sessionLink: describeSessionLink(&l), Source: l.Address, Queue: l.Queue, SendSettled: l.SettleMode == "settled", Filters: []linkFilter{}}
		for _, f := range l.Filters {
			out.Filters = append(out.Filters, linkFilter{f.Name, filterJSON(f.Descriptor), filterJSON(f.Value)})
		}
		s.Outgoing = append(s.Outgoing, out)
	}
	return s
}

func sortedByHandle(links []core.LinkInfo) []core.LinkInfo {
	return slices.SortedFunc(slices.Values(links), func(a, b core.LinkInfo) int { return cmp.Compare(a.Handle, b.Handle) })
}

func describeSessionLink(l *core.LinkInfo) sessionLink {
	link := sessionLink{Handle: l.Handle, Name: l.Name, MaxMessageSize: l.MaxMessageSize, DeliveryCount: l.DeliveryCount, Credit: l.Credit}
	if l.MaxMessageSize == 0 {
		link.MaxMessageSize = "unlimited"
	}
	return link
}

// filterJSON encodes part of a link's filter, using a string for a value that JSON cannot represent, such as NaN. Without this fallback,
// such a value would make the whole session fail to encode, so a client could use it to hide from the listing.
func filterJSON(v any) json.RawMessage {
	b, err := json.Marshal(keyValueLists(v))
	if err != nil {
		return filterJSON(fmt.Sprint(v))
	}
	return b
}

// keyValueLists replaces each map by a list of objects with "key" and "value", as RabbitMQ does.
func keyValueLists(v any) any {
	m, ok := v.(map[string]any)
	if !ok {
		return v
	}
	type entry struct {
		Key   string `json:"key"`
		Value any    `json:"value"`
	}
	list := make([]entry, 0, len(m))
	for key, value := range m {
		list = append(list, entry{key, keyValueLists(value)})
	}
	slices.SortFunc(list, func(a, b entry) int { return strings.Compare(a.Key, b.Key) })
	return list
}

func (s *clientAPI) connectionSessions(w http.ResponseWriter, r *http.Request, p api.Params) error {
	c, err := s.findConnection(r, p)
	if err != nil {
		return err
	}
	if !strings.HasSuffix(c.Protocol, "AMQP 1-0") {
		return api.BadRequest("connection does not use AMQP 1.0")
	}
	list := nodequery.Collect[Session](r.Context(), s.peers, nodequery.Request{Kind: nodequery.Sessions, Name: c.Name})
	slices.SortFunc(list, func(a, b Session) int { return cmp.Compare(a.Channel, b.Channel) })
	return api.ReplyList(w, r, list)
}
