// Package mqtt serves the MQTT state of the cluster.
package mqtt

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/dryrun"
)

// API serves retained messages and MQTT sessions.
type API struct {
	Defs       api.Catalog
	Audit      *auditlog.Log
	Store      mqttstate.Store
	Exchange   string
	RoutingKey func(topic string) string
	Now        func() time.Time
	Flows      mqttstate.FlowStore
	Memory     *budget.Budget // nil means unlimited
}

// Routes returns the route table.
func (s *API) Routes() []api.Route {
	if s.Store == nil {
		return nil
	}
	return []api.Route{
		{
			Match: "GET /api/warren/mqtt/retained/{vhost}", Tag: api.Management, VHost: api.VHostAccess,
			Cost: api.Total, Unreserved: true, Handler: s.listRetained, Query: api.Listing + "topic_filter", Response: []retainedJSON{},
		},
		{
			Match: "GET /api/warren/mqtt/retained/{vhost}/{topic}", Tag: api.Management, VHost: api.VHostAccess,
			Handler: s.getRetained, Query: "columns", Response: retainedJSON{},
		},
		{Match: "DELETE /api/warren/mqtt/retained/{vhost}/{topic}", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed, Handler: s.deleteRetained},
		{
			Match: "GET /api/warren/mqtt/sessions/{vhost}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, Handler: api.ListOf(s.mqttSessions), Query: api.Listing, Response: []mqttSessionJSON{},
		},
		{
			Match: "DELETE /api/warren/mqtt/sessions/{vhost}/{client_id}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			DryRun: api.Sandboxed, Handler: s.deleteMQTTSession,
		},
	}
}

const (
	// RetainedPreviewBytes is the number of payload bytes shown for each retained message in a listing.
	RetainedPreviewBytes = 256
	// SessionsPerLock is the batch size for listing MQTT sessions. The store's lock is released between batches.
	SessionsPerLock = 1024
	// listedBytes estimates the memory of a listed retained message without its strings. It includes the memory for sorting.
	listedBytes = 208
)

// retainedJSON is a retained message. Times are in Unix milliseconds.
type retainedJSON struct {
	VHost        string `json:"vhost"`
	Topic        string `json:"topic"`
	QoS          int    `json:"qos"`
	ClientID     string `json:"client_id"`
	PublishedAt  int64  `json:"published_at"`
	ExpiresAt    int64  `json:"expires_at,omitempty"`
	PayloadBytes int    `json:"payload_bytes"`
	Payload      string `json:"payload"`
	Encoding     string `json:"payload_encoding"`
}

// mqttSessionJSON describes an MQTT session stored in the cluster. Times are in Unix milliseconds.
type mqttSessionJSON struct {
	VHost          string   `json:"vhost"`
	ClientID       string   `json:"client_id"`
	Queue          string   `json:"queue"`
	Connected      bool     `json:"connected"`
	Node           string   `json:"node,omitempty"`
	User           string   `json:"user,omitempty"` // only for callers who may see the user's connections
	ExpiryInterval int64    `json:"expiry_interval"`
	DisconnectedAt int64    `json:"disconnected_at,omitempty"`
	ExpiresAt      int64    `json:"expires_at,omitempty"`
	HasWill        bool     `json:"has_will"`
	AwaitingPubrel *int     `json:"awaiting_pubrel,omitempty"` // both counts are omitted while the session's queue group is unavailable
	AwaitingComp   *int     `json:"awaiting_pubcomp,omitempty"`
	Shared         []string `json:"shared_subscriptions"`
}

var _ api.Named = (*mqttSessionJSON)(nil)

// Names returns the fields matched by the "name" query parameter.
func (m *mqttSessionJSON) Names() []string { return []string{m.ClientID} }

// checkTopic checks the caller's access to the virtual host and the MQTT exchange. If the URL path names a topic, it also validates the
// topic and checks the topic permission.
func (s *API) checkTopic(r *http.Request, p api.Params, a auth.Access) error {
	if !s.Defs.HasVHost(p["vhost"]) {
		return api.ErrMissing
	}
	topic, named := p["topic"]
	if err := topicfilter.ValidateTopic(topic); named && err != nil {
		return api.BadRequest(err.Error())
	}
	exchange := s.mqttExchange(p)
	return api.CheckInVHost(r, exchange.VHost, func(id *auth.Identity) error {
		if err := id.CheckAccess(a, exchange); err != nil || !named {
			return err
		}
		return id.CheckTopicAccess(a, exchange, s.RoutingKey(topic))
	})
}

func (s *API) mqttExchange(p api.Params) auth.Resource {
	return auth.Resource{VHost: p["vhost"], Name: s.Exchange, Exchange: true}
}

func (s *API) listRetained(w http.ResponseWriter, r *http.Request, p api.Params) error {
	filter := r.URL.Query().Get("topic_filter")
	if err := topicfilter.ValidateFilter(filter); filter != "" && err != nil {
		return api.BadRequest(err.Error())
	}
	if err := s.checkTopic(r, p, auth.Read); err != nil {
		return err
	}
	c, exchange := api.CallerOf(r.Context()), s.mqttExchange(p)
	unrestricted := c.Operator || c.Identity.AnyTopic(exchange)
	// The account belongs to no virtual host, so that a listing does not use up the share of that virtual host's subscribers.
	memory := s.Memory.Account(budget.Replaying, "")
	defer memory.Close()
	var list []*retainedJSON
	for m, err := range mqttstate.AllRetained(r.Context(), s.Store, p["vhost"], filter, s.Now) {
		if err != nil {
			return api.Unavailable(err)
		}
		if err := r.Context().Err(); err != nil { // stop if the request has ended: checking permissions for more topics may call an authorization server
			return err
		}
		if !unrestricted && c.Identity.CheckTopicAccess(auth.Read, exchange, s.RoutingKey(m.Topic)) != nil {
			continue
		}
		item := showRetained(p["vhost"], m, RetainedPreviewBytes)
		// Do not wait for memory, because two incomplete listings could wait for each other.
		fits := memory.TryAcquireFree(int64(listedBytes + len(item.Topic) + len(item.ClientID) + len(item.Payload)))
		if !fits {
			return api.Unavailable(fmt.Errorf("the list of retained messages does not fit in the node's memory budget, "+
				"which had room for %d messages; select fewer topics with topic_filter (--filter in warrenctl)", len(list)))
		}
		list = append(list, &item)
	}
	return api.ReplyListBy(w, r, func(m **retainedJSON) []string { return []string{(*m).Topic} }, list)
}

func (s *API) getRetained(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := s.checkTopic(r, p, auth.Read); err != nil {
		return err
	}
	m, err := s.findRetained(r, p)
	if err != nil {
		return err
	}
	return api.ReplyOne(w, r, showRetained(p["vhost"], m, len(m.Payload)))
}

func (s *API) findRetained(r *http.Request, p api.Params) (*mqttstate.Retained, error) {
	for m, err := range mqttstate.AllRetained(r.Context(), s.Store, p["vhost"], p["topic"], s.Now) {
		if err != nil {
			return nil, api.Unavailable(err)
		}
		return new(*m), nil
	}
	return nil, api.ErrMissing
}

func showRetained(vhost string, m *mqttstate.Retained, payloadBytes int) retainedJSON {
	j := retainedJSON{
		VHost: vhost, Topic: m.Topic, QoS: int(m.QoS), ClientID: m.ClientID,
		PublishedAt: m.Stored.UnixMilli(), ExpiresAt: api.Milliseconds(m.ExpiresAt()), PayloadBytes: len(m.Payload),
	}
	payload := m.Payload
	if len(payload) > payloadBytes {
		payload = api.WholeCharacters(payload[:payloadBytes])
	}
	j.Payload, j.Encoding = string(payload), "string"
	if !utf8.Valid(payload) {
		j.Payload, j.Encoding = base64.StdEncoding.EncodeToString(payload), "base64"
	}
	return j
}

func (s *API) deleteRetained(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := s.checkTopic(r, p, auth.Write); err != nil {
		return err
	}
	if dryrun.Active(r.Context()) {
		if _, err := s.findRetained(r, p); err != nil {
			return err
		}
		return api.Done(w, false)
	}
	if err := s.remove(r, mqttstate.Retain{VHost: p["vhost"], Message: mqttstate.Message{Topic: p["topic"]}}); err != nil {
		return err
	}
	s.Audit.Record(r, "retained_message.deleted", "vhost", p["vhost"], "topic", p["topic"])
	return api.Done(w, false)
}

// remove applies a command that deletes an MQTT session or retained message. It returns api.ErrMissing if nothing was deleted.
func (s *API) remove(r *http.Request, c mqttstate.Command) error {
	switch result, err := s.Store.Apply(r.Context(), c); {
	case result.Removed && err == nil:
		return nil
	case err == nil, errors.Is(err, mqttstate.ErrNoVHost), errors.Is(err, mqttstate.ErrUnsupported):
		return api.ErrMissing
	case errors.Is(err, mqttstate.ErrUnavailable):
		return api.Unavailable(err)
	default:
		return err
	}
}

func (s *API) mqttSessions(ctx context.Context, p api.Params) []mqttSessionJSON {
	list := []mqttSessionJSON{}
	var groups []uint64
	for from, more := (mqttstate.Key{VHost: p["vhost"]}), true; more; {
		more = false
		limit := len(list) + SessionsPerLock
		s.Store.Read(func(state *mqttstate.State) {
			for session := range state.Sessions(from) {
				if len(list) == limit {
					from, more = session.Key, true
					return
				}
				list = append(list, showMQTTSession(session, api.CallerOf(ctx)))
				groups = append(groups, session.Flows.Group)
			}
		})
	}
	s.countFlows(ctx, list, groups)
	return list
}

func showMQTTSession(s *mqttstate.Session, c *api.Caller) mqttSessionJSON {
	j := mqttSessionJSON{
		VHost: s.VHost, ClientID: s.ClientID, Queue: mqttstate.QueueName(s.ClientID), Connected: s.Connected(), Node: s.Owner.Process.Node,
		ExpiryInterval: int64(s.Expiry), DisconnectedAt: api.Milliseconds(s.Disconnected), ExpiresAt: api.Milliseconds(s.ExpiresAt()),
		HasWill: s.Will != nil, AwaitingPubrel: new(len(s.Inbound)), AwaitingComp: new(s.AwaitingPubcomp()), Shared: []string{},
	}
	j.Node, _, _ = strings.CutLast(j.Node, "@") // a ServerID is the node name, "@" and a suffix
	if c.CanSeeUser(s.User) {
		j.User = s.User
	}
	for _, share := range s.Shares {
		j.Shared = append(j.Shared, "$share/"+share.Name+"/"+share.Filter)
	}
	return j
}

// deleteMQTTSession deletes a stored MQTT session. The caller needs permission to delete the session's queue.
func (s *API) deleteMQTTSession(w http.ResponseWriter, r *http.Request, p api.Params) error {
	key := mqttstate.Key{VHost: p["vhost"], ClientID: p["client_id"]}
	if err := api.CheckAccess(r, auth.Configure, auth.Resource{VHost: key.VHost, Name: mqttstate.QueueName(key.ClientID)}); err != nil {
		return err
	}
	// Check that the session exists first. mqttstate.Remove would delete its queue even if not, and a 404 must have no side effects.
	var exists bool
	s.Store.Read(func(state *mqttstate.State) { exists = state.Has(key) })
	if !exists {
		return api.ErrMissing
	}
	if dryrun.Active(r.Context()) {
		return api.Done(w, false)
	}
	if err := s.remove(r, mqttstate.Remove{Key: key}); err != nil {
		return err
	}
	s.Audit.Record(r, "mqtt_session.deleted", "vhost", key.VHost, "client_id", key.ClientID)
	return api.Done(w, false)
}
