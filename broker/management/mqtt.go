package management

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topicfilter"
)

// MQTT gives the API access to retained messages and MQTT sessions. Without a Store, their routes do not exist.
type MQTT struct {
	Store mqttstate.Store
	// Exchange and RoutingKey say which permissions apply to a topic. They are the same as for an MQTT client.
	Exchange   string
	RoutingKey func(topic string) string
}

const (
	// retainedPreviewBytes is how much of each payload a list of retained messages shows.
	retainedPreviewBytes = 256
	// sessionsPerLock is how many sessions are copied under one lock of the store.
	sessionsPerLock = 1024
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

func (m *retainedJSON) names() []string { return []string{m.Topic} }

// mqttSessionJSON is a session that has a record in the cluster. Times are in Unix milliseconds.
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
	AwaitingPubrel int      `json:"awaiting_pubrel"`
	AwaitingComp   int      `json:"awaiting_pubcomp"`
	Shared         []string `json:"shared_subscriptions"`
}

func (m *mqttSessionJSON) names() []string { return []string{m.ClientID} }

func (s *Server) mqttRoutes() {
	if s.cfg.MQTT.Store == nil {
		return
	}
	h := s.handle
	h(get, "/api/warren/mqtt/retained/{vhost}", vhostUser, s.listRetained)
	h(get, "/api/warren/mqtt/retained/{vhost}/{topic}", vhostUser, s.getRetained)
	h(del, "/api/warren/mqtt/retained/{vhost}/{topic}", vhostUser, s.deleteRetained)
	h(get, "/api/warren/mqtt/sessions/{vhost}", vhostUser, scoped(s, s.mqttSessions))
	h(del, "/api/warren/mqtt/sessions/{vhost}/{client_id}", vhostUser, s.deleteMQTTSession)
}

// mayUseTopic checks the virtual host, the caller's permission on the MQTT exchange, and the topic if the path has one.
// If it returns false, it has responded.
func (s *Server) mayUseTopic(w http.ResponseWriter, r *http.Request, p params, a auth.Access) bool {
	if !s.known(p) {
		missing(w)
		return false
	}
	topic, named := p["topic"]
	if err := topicfilter.ValidateTopic(topic); named && err != nil {
		badRequest(w, err.Error())
		return false
	}
	exchange := s.mqttExchange(p)
	return s.passes(w, r, exchange.VHost, func(id *auth.Identity) error {
		if err := id.CheckAccess(a, exchange); err != nil || !named {
			return err
		}
		return id.CheckTopicAccess(a, exchange, s.cfg.MQTT.RoutingKey(topic))
	})
}

func (s *Server) mqttExchange(p params) auth.Resource {
	return auth.Resource{VHost: p["vhost"], Name: s.cfg.MQTT.Exchange, Exchange: true}
}

func (s *Server) listRetained(w http.ResponseWriter, r *http.Request, p params) {
	filter := r.URL.Query().Get("topic_filter")
	if err := topicfilter.ValidateFilter(filter); filter != "" && err != nil {
		badRequest(w, err.Error())
		return
	}
	if !s.mayUseTopic(w, r, p, auth.Read) {
		return
	}
	c, exchange := callerOf(r.Context()), s.mqttExchange(p)
	unrestricted := c.operator || c.id.AnyTopic(exchange)
	list := []retainedJSON{}
	for m := range mqttstate.MatchRetained(s.cfg.MQTT.Store, p["vhost"], filter, s.cfg.Core.Clock.Now()) {
		if err := r.Context().Err(); err != nil { // a check may be a request to an authorization server
			failed(w, err)
			return
		}
		if unrestricted || c.id.CheckTopicAccess(auth.Read, exchange, s.cfg.MQTT.RoutingKey(m.Topic)) == nil {
			list = append(list, showRetained(p["vhost"], m, retainedPreviewBytes))
		}
	}
	replyList(w, r, list)
}

func (s *Server) getRetained(w http.ResponseWriter, r *http.Request, p params) {
	if !s.mayUseTopic(w, r, p, auth.Read) {
		return
	}
	for m := range mqttstate.MatchRetained(s.cfg.MQTT.Store, p["vhost"], p["topic"], s.cfg.Core.Clock.Now()) {
		replyOne(w, r, showRetained(p["vhost"], m, len(m.Payload)))
		return
	}
	missing(w)
}

func showRetained(vhost string, m *mqttstate.Retained, payloadBytes int) retainedJSON {
	j := retainedJSON{
		VHost: vhost, Topic: m.Topic, QoS: int(m.QoS), ClientID: m.ClientID,
		PublishedAt: m.Stored.UnixMilli(), ExpiresAt: millisOrZero(m.ExpiresAt()), PayloadBytes: len(m.Payload),
	}
	payload := m.Payload
	if len(payload) > payloadBytes {
		payload = wholeCharacters(payload[:payloadBytes])
	}
	j.Payload, j.Encoding = string(payload), "string"
	if !utf8.Valid(payload) {
		j.Payload, j.Encoding = base64.StdEncoding.EncodeToString(payload), "base64"
	}
	return j
}

func millisOrZero(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func (s *Server) deleteRetained(w http.ResponseWriter, r *http.Request, p params) {
	if s.mayUseTopic(w, r, p, auth.Write) && s.removeFromMQTT(w, r, mqttstate.Retain{VHost: p["vhost"], Message: mqttstate.Message{Topic: p["topic"]}}) {
		s.audit(r, "retained_message.deleted", "vhost", p["vhost"], "topic", p["topic"])
		done(w, false)
	}
}

// removeFromMQTT applies a command and reports whether it removed something. If not, it has responded.
func (s *Server) removeFromMQTT(w http.ResponseWriter, r *http.Request, c mqttstate.Command) bool {
	switch result, err := s.cfg.MQTT.Store.Apply(r.Context(), c); {
	case result.Removed && err == nil:
		return true
	case err == nil, errors.Is(err, mqttstate.ErrNoVHost), errors.Is(err, mqttstate.ErrUnsupported):
		missing(w)
	case errors.Is(err, mqttstate.ErrUnavailable):
		reply(w, http.StatusServiceUnavailable, problem{"service_unavailable", err.Error()})
	default:
		failed(w, err)
	}
	return false
}

func (s *Server) mqttSessions(ctx context.Context, p params) []mqttSessionJSON {
	list := []mqttSessionJSON{}
	for from, more := (mqttstate.Key{VHost: p["vhost"]}), true; more; {
		more = false
		limit := len(list) + sessionsPerLock
		s.cfg.MQTT.Store.Read(func(state *mqttstate.State) {
			for session := range state.Sessions(from) {
				if len(list) == limit {
					from, more = session.Key, true
					return
				}
				list = append(list, showMQTTSession(session, callerOf(ctx)))
			}
		})
	}
	return list
}

func showMQTTSession(s *mqttstate.Session, c *Caller) mqttSessionJSON {
	j := mqttSessionJSON{
		VHost: s.VHost, ClientID: s.ClientID, Queue: mqttstate.QueueName(s.ClientID), Connected: s.Connected(), Node: s.Owner.Process.Node,
		ExpiryInterval: int64(s.Expiry), DisconnectedAt: millisOrZero(s.Disconnected), ExpiresAt: millisOrZero(s.ExpiresAt()),
		HasWill: s.Will != nil, AwaitingPubrel: len(s.Inbound), AwaitingComp: len(s.Released), Shared: []string{},
	}
	if i := strings.LastIndexByte(j.Node, '@'); i >= 0 { // a ServerID is the node name, "@" and a suffix
		j.Node = j.Node[:i]
	}
	if c.sees(s.User) {
		j.User = s.User
	}
	for _, share := range s.Shares {
		j.Shared = append(j.Shared, "$share/"+share.Name+"/"+share.Filter)
	}
	return j
}

// deleteMQTTSession needs the same permission as deleting the session's queue.
func (s *Server) deleteMQTTSession(w http.ResponseWriter, r *http.Request, p params) {
	key := mqttstate.Key{VHost: p["vhost"], ClientID: p["client_id"]}
	if !s.known(p) {
		missing(w)
		return
	}
	if !s.permits(w, r, auth.Configure, auth.Resource{VHost: key.VHost, Name: mqttstate.QueueName(key.ClientID)}) {
		return
	}
	// Remove would also delete a queue that has no session, and the response would be 404.
	var exists bool
	s.cfg.MQTT.Store.Read(func(state *mqttstate.State) { exists = state.Has(key) })
	if !exists {
		missing(w)
		return
	}
	if s.removeFromMQTT(w, r, mqttstate.Remove{Key: key}) {
		s.audit(r, "mqtt_session.deleted", "vhost", key.VHost, "client_id", key.ClientID)
		done(w, false)
	}
}
